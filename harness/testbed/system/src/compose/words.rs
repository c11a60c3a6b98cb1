//! Splits a command that is one text. Compose's rules differ from a shell's: there are no comments, and a backslash
//! escapes any character outside single quotes.

/// Returns the arguments, or the reason why the text has none that its author can have meant.
pub(super) fn split(line: &str) -> Result<Vec<String>, String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;

    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (Some(opening), _) if character == opening => quote = None,
            (None, '"' | '\'') => {
                quote = Some(character);
                word.get_or_insert_default();
            }

            (None | Some('"'), '\\') => word.get_or_insert_default().push(match characters.next() {
                Some('n') => '\n',
                Some('t') => '\t',
                escaped => escaped.ok_or("the command ends with a backslash")?,
            }),

            (None, ' ' | '\t' | '\r' | '\n') => words.extend(word.take()),
            (None, ';' | '&' | '|' | '<' | '>') => {
                return Err(format!(
                    "no shell runs the command, so Compose drops all from `{character}` on: use `sh -c`"
                ));
            }
            _ => word.get_or_insert_default().push(character),
        }
    }

    if quote.is_some() {
        return Err("the quotes of the command are not closed".to_owned());
    }
    words.extend(word);
    Ok(words)
}
