//! Binary histories of other testers, which are not read: they are rare, and another program converts them to text.

/// Number of bytes that are needed to recognize them.
pub(crate) const RECOGNIZABLE: usize = 64;

/// Returns the error for a binary file with this beginning, with a remedy; none for other files.
pub(crate) fn refusal(beginning: &[u8]) -> Option<&'static str> {
    if is_of_cobra(beginning) {
        return Some(
            "this is a binary log of Cobra, and only one of its sessions. Make one text of the folder with all logs, \
             and check that: awdit convert FOLDER history.txt (github.com/lassemoldrup/AWDIT)",
        );
    }

    is_of_dbcop(beginning).then_some(
        "this is a binary history of an old dbcop. Make a text of the folder in which it lies as history.bincode, and \
         check that: awdit convert --from-format dbcop FOLDER history.txt (github.com/lassemoldrup/AWDIT, built with \
         --features dbcop)",
    )
}

/// Returns true if a binary file may begin with these few bytes.
pub(crate) fn may_be(first: &[u8]) -> bool {
    first.contains(&0) || first.starts_with(b"S")
}

/// Returns true for logs of Cobra: a transaction begins with `S` and its number, 8 bytes, before the next entry. The
/// format is defined by `LogEntry.java` of github.com/DBCobra/CobraBench.
fn is_of_cobra(beginning: &[u8]) -> bool {
    let [b'S', number @ .., b'R' | b'W' | b'C'] = beginning.get(..10).unwrap_or_default() else { return false };
    number.iter().any(|byte| !byte.is_ascii_graphic() && !byte.is_ascii_whitespace())
}

/// Returns true for histories of an old dbcop: five numbers of 8 bytes, the lowest byte first, and a text behind its
/// length. The format is defined by `src/db/history.rs` in the branch oopsla-2019 of github.com/rnbguy/dbcop.
fn is_of_dbcop(beginning: &[u8]) -> bool {
    let Some((numbers, text)) = beginning.split_at_checked(48) else { return false };
    let are_small = numbers.chunks(8).all(|number| number[4..] == [0; 4]);
    are_small && numbers[8..16] != [0; 8] && text.iter().take(usize::from(numbers[40])).all(u8::is_ascii)
}
