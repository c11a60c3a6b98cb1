//! The server's side of SASL's mechanism DIGEST-MD5 (RFC 2831), with authentication only, as ZooKeeper offers it.

use std::collections::BTreeMap;

use md5::{Digest as _, Md5};

/// The realm and the service, which are the same in every ZooKeeper.
const REALM: &str = "zk-sasl-md5";
const DIGEST_URI: &str = "zookeeper/zk-sasl-md5";
/// The size of the largest response (section 2.1.2).
const MAX_RESPONSE_BYTES: usize = 4096;

/// A challenge that waits for its response.
#[derive(Debug)]
pub(super) struct Challenge {
    nonce: String,
}

/// The result of a correct response.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Accepted {
    pub(super) user: String,
    /// The server's proof that it knows the password, too.
    pub(super) token: Vec<u8>,
}

impl Challenge {
    pub(super) fn new(random: u128) -> Challenge {
        Challenge { nonce: format!("{random:032x}") }
    }

    pub(super) fn token(&self) -> Vec<u8> {
        format!(r#"realm="{REALM}",nonce="{}",qop="auth",charset=utf-8,algorithm=md5-sess"#, self.nonce).into_bytes()
    }

    /// Verifies a response against the passwords of all users.
    pub(super) fn verify(&self, response: &[u8], passwords: &BTreeMap<String, String>) -> Option<Accepted> {
        let text = str::from_utf8(response).ok().filter(|text| text.len() < MAX_RESPONSE_BYTES)?;
        let directives = directives(text)?;
        let get = |name: &str| directives.get(name).map(String::as_str);

        // A user acts as nobody else, and a response is for this challenge and this service alone.
        let user = get("username")?;
        let is_expected = get("nonce")? == self.nonce
            && get("nc")? == "00000001"
            && get("qop").is_none_or(|qop| qop == "auth")
            && get("digest-uri")?.eq_ignore_ascii_case(DIGEST_URI)
            && get("authzid").is_none_or(|authzid| authzid == user);

        let exchange = Exchange {
            user,
            realm: get("realm").unwrap_or_default(),
            password: passwords.get(user)?,
            nonce: &self.nonce,
            cnonce: get("cnonce")?,
            authzid: get("authzid"),
            uri: get("digest-uri")?,
        };

        let is_right = is_expected && get("response")? == exchange.proof("AUTHENTICATE");
        is_right.then(|| Accepted { user: user.to_owned(), token: format!("rspauth={}", exchange.proof("")).into() })
    }
}

/// The values from which both sides compute their proofs.
struct Exchange<'a> {
    user: &'a str,
    realm: &'a str,
    password: &'a str,
    nonce: &'a str,
    cnonce: &'a str,
    authzid: Option<&'a str>,
    uri: &'a str,
}

impl Exchange<'_> {
    /// Computes the response value of section 2.1.2.1. The server's proof has no method.
    fn proof(&self, method: &str) -> String {
        let Exchange { user, realm, password, nonce, cnonce, authzid, uri } = self;
        let secret = Md5::digest([user, realm, password].map(|text| latin1_if_possible(text)).join(&b':'));
        let authzid = authzid.map(|authzid| format!(":{authzid}")).unwrap_or_default();

        let a1 = hex_md5(&[secret.as_slice(), format!(":{nonce}:{cnonce}{authzid}").as_bytes()].concat());
        let a2 = hex_md5(format!("{method}:{uri}").as_bytes());
        hex_md5(format!("{a1}:{nonce}:00000001:{cnonce}:auth:{a2}").as_bytes())
    }
}

/// Encodes a text as ISO 8859-1 if all its characters are in that set, and otherwise as UTF-8.
fn latin1_if_possible(text: &str) -> Vec<u8> {
    text.chars().map(u8::try_from).collect::<Result<_, _>>().unwrap_or_else(|_| text.into())
}

fn hex_md5(bytes: &[u8]) -> String {
    Md5::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Parses a list such as `a=1,b="2"`. Returns `None` if it is malformed, or has a name twice.
fn directives(text: &str) -> Option<BTreeMap<String, String>> {
    let mut directives = BTreeMap::new();
    let mut rest = text;

    while let Some((name, after)) = rest.split_once('=') {
        let (value, after) = value(after.trim_start())?;
        let name = name.trim_matches([',', ' ', '\t']).to_ascii_lowercase();
        if directives.insert(name, value).is_some() {
            return None;
        }
        rest = after;
    }
    Some(directives)
}

/// Splits a word or a quoted string off the front of a text.
fn value(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (word, rest) = text.split_once(',').unwrap_or((text, ""));
        return Some((word.trim_end().to_owned(), rest));
    };

    let mut value = String::new();
    let mut chars = quoted.chars();
    loop {
        match chars.next()? {
            '"' => return Some((value, chars.as_str())),
            '\\' => value.push(chars.next()?),
            other => value.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exchange<'a>(password: &'a str, nonce: &'a str) -> Exchange<'a> {
        Exchange { user: "ann", realm: REALM, password, nonce, cnonce: "c", authzid: None, uri: DIGEST_URI }
    }

    fn response(password: &str, nonce: &str) -> Vec<u8> {
        let proof = exchange(password, nonce).proof("AUTHENTICATE");
        let rest = format!(r#"nc=00000001,cnonce="c",digest-uri="{DIGEST_URI}",response={proof},qop=auth"#);
        format!(r#"charset=utf-8,username="ann", realm="{REALM}",nonce="{nonce}",{rest}"#).into()
    }

    #[test]
    fn the_proofs_are_those_of_the_example_in_rfc_2831() {
        let example = Exchange {
            user: "chris",
            realm: "elwood.innosoft.com",
            cnonce: "OA6MHXh6VqTrRk",
            uri: "imap/elwood.innosoft.com",
            ..exchange("secret", "OA6MG9tEQGm2hh")
        };
        assert_eq!(example.proof("AUTHENTICATE"), "d388dad90d4bbd760a152321f2143af7");
        assert_eq!(example.proof(""), "ea40f60335c427b5527b84dbabcdfffd");
    }

    #[test]
    fn only_the_right_password_for_this_challenge_is_accepted() {
        let passwords = BTreeMap::from([("ann".to_owned(), "word".to_owned())]);
        let challenge = Challenge::new(7);
        let user = |response: Vec<u8>| challenge.verify(&response, &passwords).map(|accepted| accepted.user);

        assert_eq!(user(response("word", &challenge.nonce)).as_deref(), Some("ann"));
        assert_eq!(user(response("wrong", &challenge.nonce)), None);
        assert_eq!(user(response("word", &Challenge::new(8).nonce)), None);
    }
}
