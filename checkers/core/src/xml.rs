//! Text in the drawings of counterexamples.

/// Escapes the text of an XML element. Replaces characters that XML cannot hold.
pub fn escape(text: &str) -> String {
    let escaped = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let is_forbidden = |c: char| c.is_control() && !matches!(c, '\t' | '\n') || matches!(c, '\u{fffe}' | '\u{ffff}');
    escaped.replace(is_forbidden, "\u{fffd}")
}
