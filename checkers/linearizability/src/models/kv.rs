//! The key-value store of strings with put, append and get, as in many lab courses. A key that was never put is the
//! empty string.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `get` | | the string; `null` is the empty string |
//! | `put` | the new string | |
//! | `append` | the text that is added at the end | |

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use grudge_checkers_history::{Operation, Outcome};
use serde_json::Value;

use super::{Data, Decomposition, Forced, Meaning, Model, Needs, Pieces, Story, argument, unknown_f};

/// A string with put, append and get.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kv;

/// An operation on a string.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum KvOp {
    /// This string was found.
    Get(Text),
    /// This is the new string.
    Put(Text),
    /// This text was added at the end.
    Append(Text),
}

/// A string that is cheap to clone and to compare.
#[derive(Clone, Debug)]
pub struct Text {
    text: Arc<str>,
    /// The hash of the whole text; an append extends it.
    hash: u64,
}

impl Text {
    fn new(text: &str) -> Self {
        Text { text: text.into(), hash: extend(0, text) }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    fn append(&self, more: &Text) -> Text {
        Text { text: [&*self.text, &*more.text].concat().into(), hash: extend(self.hash, &more.text) }
    }
}

/// Extends the hash of a text by more text: a polynomial in an odd number.
fn extend(hash: u64, more: &str) -> u64 {
    const ODD: u64 = 0x9E37_79B9_7F4A_7C15;
    more.bytes().fold(hash, |hash, byte| hash.wrapping_mul(ODD).wrapping_add(u64::from(byte) + 1))
}

impl PartialEq for Text {
    fn eq(&self, other: &Text) -> bool {
        self.hash == other.hash && self.text == other.text
    }
}

impl Eq for Text {}

impl Hash for Text {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

impl Model for Kv {
    type State = Text;
    type Op = KvOp;

    fn name(&self) -> &'static str {
        "kv"
    }

    fn init(&self, _: &mut Data) -> Text {
        Text::new("")
    }

    fn read(&self, operation: &Operation<'_>, _: &mut Data) -> Result<Meaning<KvOp>, String> {
        let op: fn(Text) -> KvOp = match operation.f() {
            "get" => KvOp::Get,
            "put" => KvOp::Put,
            "append" => KvOp::Append,
            f => return Err(unknown_f(f, "`get`, `put` or `append`")),
        };

        let is_get = operation.f() == "get";
        Ok(match (operation.outcome(), operation.completion) {
            (Outcome::Fail, _) => Meaning::Never,
            (Outcome::Ok, Some(completion)) if is_get => Meaning::Must(op(text(&completion.value, "get")?)),
            // A get of unknown outcome changed nothing and returned nothing.
            _ if is_get => Meaning::Never,
            (Outcome::Ok, _) => Meaning::Must(op(text(argument(operation), operation.f())?)),
            (Outcome::Info, _) => Meaning::May(op(text(argument(operation), operation.f())?)),
        })
    }

    fn step(&self, state: &Text, op: &KvOp) -> Option<Text> {
        match op {
            KvOp::Get(found) => (state == found).then(|| state.clone()),
            KvOp::Put(text) => Some(text.clone()),
            KvOp::Append(more) => Some(state.append(more)),
        }
    }

    fn text<'o>(&self, op: &'o KvOp) -> Option<&'o KvOp> {
        Some(op)
    }

    fn is_pure(&self, op: &KvOp) -> bool {
        matches!(op, KvOp::Get(_))
    }

    fn overwrites(&self, op: &KvOp) -> bool {
        matches!(op, KvOp::Put(_))
    }

    fn heap_bytes(&self, state: &Text) -> usize {
        state.text.len()
    }

    /// The result of a get is a concatenation of texts that were put and appended. An operation is not needed if its
    /// text is no part of the result.
    fn needs(&self) -> Needs<KvOp> {
        Needs::These(|op, on| match (op, on) {
            (KvOp::Get(found), KvOp::Put(text) | KvOp::Append(text)) => found.text.contains(&*text.text),
            _ => false,
        })
    }

    fn forced(&self, story: &Story<'_, KvOp>, _: &Data) -> Vec<Forced> {
        forced(story)
    }

    fn show_op(&self, op: &KvOp, _: &Data) -> String {
        match op {
            KvOp::Get(found) => format!("got {:?}", found.text),
            KvOp::Put(text) => format!("put {:?}", text.text),
            KvOp::Append(more) => format!("appended {:?}", more.text),
        }
    }

    fn show(&self, state: &Text, _: &Data) -> String {
        format!("the text is {:?}", state.text)
    }
}

/// Derives orders from the results of gets. A get comes after the pieces of its result, which came in their order. A
/// piece that is missing in the result came later, or came before the put with which the result begins.
fn forced(story: &Story<'_, KvOp>) -> Vec<Forced> {
    let Story { ops, happened, before } = story;
    let mut pieces = Pieces::default();
    for (number, op) in (0..).zip(*ops) {
        let is_known = match op {
            KvOp::Get(_) => true,
            KvOp::Put(text) => pieces.add(number, &text.text, true, 0),
            KvOp::Append(text) => pieces.add(number, &text.text, false, 0),
        };

        // An empty append cannot be located in any result, so no order is derived at all.
        if !is_known {
            return Vec::new();
        }
    }

    let mut forced = Vec::new();
    let mut force = |from, to, why| forced.push(Forced { from, to, why });
    for (get, op) in ops.iter().enumerate().filter(|(get, _)| happened[*get]) {
        let KvOp::Get(found) = op else { continue };
        let parts = match pieces.of(&found.text, u32::MAX) {
            Decomposition::Of(parts) => {
                // A piece identifies an operation only if a single call has that text.
                let only = |piece: u32| {
                    let piece = &pieces.all[piece as usize];
                    match (&piece.puts[..], &piece.appends[..]) {
                        ([call], []) | ([], [call]) => Some(*call as usize),
                        _ => None,
                    }
                };

                let Some(parts) = parts.into_iter().map(only).collect::<Option<Vec<usize>>>() else { continue };
                parts
            }
            Decomposition::OfNothingKnown => {
                force(get, get, "but no puts and appends that began before it returned add up to that".to_owned());
                continue;
            }
            Decomposition::InSeveralWays => continue,
        };

        let text = |piece: usize| match &ops[piece] {
            KvOp::Get(text) | KvOp::Put(text) | KvOp::Append(text) => &text.text,
        };

        // The pieces took effect in the order of the result, and all before the get.
        for pair in parts.windows(2) {
            let why = format!("{:?} was found before {:?}", text(pair[0]), text(pair[1]));
            force(pair[0], pair[1], why);
        }

        if let Some(&last) = parts.last() {
            force(last, get, format!("{:?} was found", text(last)));
        }

        // A change that the result lacks was either overwritten by its put, or came after the get.
        let put = parts.first().copied().filter(|&first| matches!(ops[first], KvOp::Put(_)));
        let is_missing_change =
            |other: &usize| happened[*other] && !matches!(ops[*other], KvOp::Get(_)) && !parts.contains(other);
        for other in (0..ops.len()).filter(is_missing_change) {
            match put {
                Some(put) if before[other][get] => {
                    force(other, put, format!("{:?} was found without {:?}", found.text, text(other)));
                }
                Some(put) if !before[put][other] => {}
                _ => force(get, other, format!("{:?} is missing", text(other))),
            }
        }
    }

    forced
}

fn text(value: &Value, f: &str) -> Result<Text, String> {
    match value {
        Value::Null => Ok(Text::new("")),
        Value::String(text) => Ok(Text::new(text)),
        other => Err(format!("expected a string as the value of a {f}, found `{other}`")),
    }
}
