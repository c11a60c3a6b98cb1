//! Decomposition of a text into the pieces that were put and appended, where that is unique.

use rustc_hash::FxHashMap;

/// All texts that were put or appended.
#[derive(Debug, Default)]
pub(crate) struct Pieces<'a> {
    by_text: FxHashMap<&'a [u8], u32>,
    pub(crate) all: Vec<Piece>,
    /// The lengths of the pieces, each once.
    lengths: Vec<usize>,
    /// True if the empty text was put, which looks like the initial state.
    is_cleared: bool,
}

/// A text, with the calls that put or appended it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Piece {
    pub(crate) puts: Vec<u32>,
    pub(crate) appends: Vec<u32>,
    /// The position of the first call with it.
    start: u32,
}

/// The ways to compose a text from pieces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decomposition {
    /// One way: these pieces, by their places in [`Pieces::all`], in this order.
    Of(Vec<u32>),
    /// No way: no calls before the given position add up to it.
    OfNothingKnown,
    /// More than one way.
    InSeveralWays,
}

/// The ways to compose the text up to a place.
#[derive(Clone, Copy, Default)]
struct PrefixWays {
    /// Number of ways; 2 stands for all higher ones, too.
    ways: u8,
    /// The last piece of one such way.
    last: u32,
    /// The place where that piece begins.
    from: u32,
}

impl<'a> Pieces<'a> {
    /// Adds a text that this call put or appended. Calls are added in their order. Returns false for an appended empty
    /// text, which changes nothing and cannot be located.
    pub(crate) fn add(&mut self, call: u32, text: &'a str, is_put: bool, start: u32) -> bool {
        if text.is_empty() {
            self.is_cleared |= is_put;
            return is_put;
        }

        let place = *self.by_text.entry(text.as_bytes()).or_insert(self.all.len() as u32);
        if place as usize == self.all.len() {
            self.all.push(Piece { start, ..Piece::default() });
        }

        let piece = &mut self.all[place as usize];
        (if is_put { &mut piece.puts } else { &mut piece.appends }).push(call);

        if let Err(place) = self.lengths.binary_search(&text.len()) {
            self.lengths.insert(place, text.len());
        }

        true
    }

    /// Decomposes a text into pieces of calls before this position.
    pub(crate) fn of(&self, text: &str, until: u32) -> Decomposition {
        let text = text.as_bytes();
        let mut reached = vec![PrefixWays::default(); text.len() + 1];
        reached[0].ways = 1;

        // Dynamic programming over prefixes: each way to reach one place is extended by each piece that fits there.
        for from in 0..text.len() {
            let PrefixWays { ways: ways_before, .. } = reached[from];
            if ways_before == 0 {
                continue;
            }

            for to in self.lengths.iter().map(|length| from + length).take_while(|to| *to <= text.len()) {
                let Some(&last) = self.by_text.get(&text[from..to]) else { continue };
                let piece = &self.all[last as usize];

                // A put replaces the whole text, so it can only be the first piece.
                if piece.start < until && (from == 0 || !piece.appends.is_empty()) {
                    let ways = (reached[to].ways + ways_before).min(2);
                    reached[to] = PrefixWays { ways, last, from: from as u32 };
                }
            }
        }

        match reached[text.len()].ways {
            0 => Decomposition::OfNothingKnown,
            1 => self.unique(&reached),
            _ => Decomposition::InSeveralWays,
        }
    }

    /// Returns the only way, if it has no piece more often than there are calls with it.
    fn unique(&self, reached: &[PrefixWays]) -> Decomposition {
        let mut parts = Vec::new();
        let mut at = reached.len() - 1;
        while at > 0 {
            parts.push(reached[at].last);
            at = reached[at].from as usize;
        }

        parts.reverse();

        // A text that can begin with an append may go back to the initial state or to an empty put.
        if self.is_cleared && parts.first().is_none_or(|&first| !self.all[first as usize].appends.is_empty()) {
            return Decomposition::InSeveralWays;
        }

        // A call takes effect once at most.
        let mut sorted = parts.clone();
        sorted.sort_unstable();
        let is_too_often = |same: &[u32]| {
            let piece = &self.all[same[0] as usize];
            same.len() > piece.puts.len() + piece.appends.len()
        };

        let too_often = sorted.chunk_by(|one, other| one == other).any(is_too_often);
        if too_often { Decomposition::OfNothingKnown } else { Decomposition::Of(parts) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pieces(texts: &[(&'static str, bool)]) -> Pieces<'static> {
        let mut pieces = Pieces::default();
        for (number, (text, is_put)) in (0..).zip(texts) {
            assert!(pieces.add(number, text, *is_put, number));
        }
        pieces
    }

    #[test]
    fn a_text_is_decomposed_if_there_is_only_one_way() {
        let known = pieces(&[("a", false), ("bc", false), ("p", true), ("b", false), ("cd", false), ("a2", false)]);
        for (text, made) in [
            ("", Decomposition::Of(vec![])),
            ("abc", Decomposition::Of(vec![0, 1])),
            ("pa2a", Decomposition::Of(vec![2, 5, 0])),
            ("bcd", Decomposition::Of(vec![3, 4])),
            ("aa", Decomposition::OfNothingKnown),
            ("ap", Decomposition::OfNothingKnown),
            ("ax", Decomposition::OfNothingKnown),
        ] {
            assert_eq!(known.of(text, 9), made, "{text}");
        }

        assert_eq!(known.of("bcd", 4), Decomposition::OfNothingKnown, "the end came later");
    }

    #[test]
    fn several_ways_are_not_resolved() {
        let known = pieces(&[("1", false), ("2", false), ("12", false), ("7", false), ("7", false)]);
        assert_eq!(known.of("12", 9), Decomposition::InSeveralWays);
        assert_eq!(known.of("21", 9), Decomposition::Of(vec![1, 0]));
        assert_eq!(known.of("727", 9), Decomposition::Of(vec![3, 1, 3]));
        assert_eq!(known.of("7727", 9), Decomposition::OfNothingKnown);

        let cleared = pieces(&[("", true), ("a", false), ("p", true)]);
        assert_eq!(cleared.of("a", 9), Decomposition::InSeveralWays);
        assert_eq!(cleared.of("", 9), Decomposition::InSeveralWays);
        assert_eq!(cleared.of("pa", 9), Decomposition::Of(vec![1, 0]));
    }
}
