//! Reads the users of SASL from a JAAS login configuration, as ZooKeeper's `DigestLoginModule` takes them:
//! `Server { MODULE required user_NAME="PASSWORD" …; };`.

use std::path::Path;

use crate::stores::znode::SaslUsers;

const SECTION: &str = "Server";
const MODULE: &str = "DigestLoginModule";

/// Reads the users. Returns `None` if the file has no section for a server.
pub(super) fn read(path: &Path) -> Result<Option<SaslUsers>, String> {
    let text = std::fs::read_to_string(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    parse(&text)
}

fn parse(text: &str) -> Result<Option<SaslUsers>, String> {
    let tokens = tokens(text)?;
    let Some(start) = tokens.windows(2).position(|pair| pair == [Token::word(SECTION), Token::Sign('{')]) else {
        return Ok(None);
    };

    let section = tokens[start..].split(|token| *token == Token::Sign('}')).next().unwrap_or_default();
    if !section.iter().any(|token| matches!(token, Token::Word(word) if word.ends_with(MODULE))) {
        return Err(format!("its section `{SECTION}` has no {MODULE}, which is the only one that is supported"));
    }

    let user = |option: &[Token]| match option {
        [Token::Word(name), Token::Sign('='), Token::Word(password)] => {
            Some((name.strip_prefix("user_")?.to_owned(), password.clone()))
        }
        _ => None,
    };
    Ok(Some(SaslUsers(section.windows(3).filter_map(user).collect())))
}

#[derive(Debug, PartialEq, Eq)]
enum Token {
    /// A word, or a text in quotes.
    Word(String),
    Sign(char),
}

impl Token {
    fn word(text: &str) -> Token {
        Token::Word(text.to_owned())
    }
}

fn tokens(text: &str) -> Result<Vec<Token>, String> {
    let is_sign = |c: char| "{}=;".contains(c);
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();

    while let Some(first) = rest.chars().next() {
        rest = if rest.starts_with("//") {
            rest.split_once('\n').map_or("", |(_, after)| after)
        } else if rest.starts_with("/*") {
            rest.split_once("*/").ok_or("a comment has no end")?.1
        } else if first == '"' {
            let (quoted, after) = quoted(&rest[1..]).ok_or("a text in quotes has no end")?;
            tokens.push(Token::Word(quoted));
            after
        } else if is_sign(first) {
            tokens.push(Token::Sign(first));
            &rest[1..]
        } else {
            let (word, after) =
                rest.split_at(rest.find(|c: char| c.is_whitespace() || is_sign(c)).unwrap_or(rest.len()));
            tokens.push(Token::word(word));
            after
        }
        .trim_start();
    }
    Ok(tokens)
}

/// Splits a text at its closing quote, and removes the backslashes that escape a character.
fn quoted(text: &str) -> Option<(String, &str)> {
    let mut inner = String::new();
    let mut chars = text.chars();
    loop {
        match chars.next()? {
            '"' => return Some((inner, chars.as_str())),
            '\\' => inner.push(chars.next()?),
            other => inner.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_users_of_the_servers_section_are_read() {
        let text = r#"QuorumServer { DigestLoginModule required user_peer="p"; };
            Server{ // user_old="o"
                a.DigestLoginModule required /* } */ user_ann = "a};\"" user_bob=b; };
            Client { DigestLoginModule required user_eve="e"; };"#;

        let users = parse(text).expect("it is well formed").expect("it has the section").0;
        assert_eq!(Vec::from_iter(users), [("ann".into(), "a};\"".into()), ("bob".into(), "b".into())]);
    }

    #[test]
    fn kerberos_is_refused() {
        let error = parse("Server { com.sun.security.auth.module.Krb5LoginModule required; };").expect_err("no digest");
        assert!(error.contains("DigestLoginModule"), "{error}");
    }
}
