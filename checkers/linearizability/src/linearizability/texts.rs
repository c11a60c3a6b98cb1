//! Strings with put, append and get, decided without a search if each string that was read shows the pieces of which it
//! was made ([`Pieces`]).
//!
//! Such a string shows which pieces were there and in which order, and the object is a register that holds one of the
//! strings: a put writes it; an append with a result that was read replaces the string before it, as a compare-and-set
//! does; any other append writes, since whatever is read later was put later. No string is there twice, so
//! [`registers`] decides in O(n log n).
//!
//! If a piece was used several times, it is not known which call made which string. The possibilities are tried; each
//! contradiction rules out all that contain the same part ([`Choices`]).
//!
//! Precondition: no string that was read can be made in two ways. If the piece of a put is also used elsewhere, strings
//! that begin with it may have been there twice: then a linearization that is found is valid, but a contradiction
//! proves nothing.

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::budget::{Budget, BudgetExhausted};
use super::choices::Choices;
use super::key_history::{KeyHistory, ModelCall};
use super::registers;
use super::search::SearchResult;
use crate::models::{AnyRegister, Decomposition, KvOp, Model, Piece, Pieces, RegisterOp, RegisterRules};

/// Result of the check of a string.
pub(super) enum TextResult {
    /// A linearization, by call numbers.
    Order(Vec<usize>),
    /// These calls have no linearization.
    Refuted {
        calls: Vec<usize>,
        /// The one among them that shows it with its return.
        blocker: usize,
    },
    /// The algorithm does not apply: a string that was read can be made in several ways, or the object holds no string.
    Undecided,
}

/// Checks calls, sorted by their start, if the object holds a string.
pub(super) fn judge<M: Model>(
    model: &M,
    calls: &[ModelCall<M::Op>],
    budget: &mut Budget<'_>,
) -> Result<TextResult, BudgetExhausted> {
    if calls.first().is_none_or(|call| model.text(&call.op).is_none()) {
        return Ok(TextResult::Undecided);
    }

    let text = |call: &ModelCall<M::Op>| {
        let ModelCall { start, end, ret, process, must, .. } = *call;
        Some(TextCall { op: model.text(&call.op)?.clone(), start, end, ret, process, must })
    };

    match calls.iter().map(text).collect::<Option<Vec<TextCall>>>() {
        Some(calls) => TextHistory::judge(&calls, budget),
        None => Ok(TextResult::Undecided),
    }
}

/// Like [`judge`], but returns a search result.
pub(super) fn find<M: Model>(
    model: &M,
    calls: &[ModelCall<M::Op>],
    budget: &mut Budget<'_>,
) -> Result<Option<SearchResult>, BudgetExhausted> {
    Ok(match judge(model, calls, budget)? {
        TextResult::Order(order) => Some(SearchResult::Order(order)),
        TextResult::Refuted { blocker, .. } => Some(SearchResult::Stuck { blocker }),
        TextResult::Undecided => None,
    })
}

type TextCall = ModelCall<KvOp>;

/// A value of the string, as far as it was read: a piece after another value.
struct ObservedText {
    before: Option<u32>,
    /// The get that read it and returned first.
    seen_by: usize,
    /// True if it, or a value that it begins with, may have been there twice.
    may_be_repeated: bool,
}

struct TextHistory<'a> {
    calls: &'a [TextCall],
    pieces: Pieces<'a>,
    texts: Vec<ObservedText>,
    /// Index in `texts`, by the value before and the piece.
    places: FxHashMap<(Option<u32>, u32), u32>,
    /// For each get the value that it read.
    found: Vec<Option<u32>>,
    /// For each piece the values that end with it.
    ending: Vec<Vec<u32>>,
}

/// For one piece: the calls that wrote the values that end with it.
type Writers = Vec<u32>;

/// Maximum number of possibilities that are tried for one piece.
const MAX_POSSIBILITIES: usize = 1_000;

impl TextHistory<'_> {
    fn judge(calls: &[TextCall], budget: &mut Budget<'_>) -> Result<TextResult, BudgetExhausted> {
        let mut pieces = Pieces::default();
        for (number, call) in (0..).zip(calls) {
            budget.count_steps(1)?;
            let is_known = match &call.op {
                KvOp::Get(_) => true,
                KvOp::Put(text) => pieces.add(number, text.as_str(), true, call.start),
                KvOp::Append(text) => pieces.add(number, text.as_str(), false, call.start),
            };

            if !is_known {
                return Ok(TextResult::Undecided);
            }
        }

        let ending = vec![Vec::new(); pieces.all.len()];
        let texts = Vec::new();
        let places = FxHashMap::default();
        let found = vec![None; calls.len()];
        let mut texts = TextHistory { calls, pieces, texts, places, found, ending };

        // Gets are taken by their return, so that each value is recorded with the first get that showed it.
        let mut gets: Vec<usize> = (0..calls.len()).filter(|&call| texts.text_read_by(call).is_some()).collect();
        gets.sort_unstable_by_key(|&get| calls[get].end);

        let mut is_unambiguous = true;
        for get in gets {
            let Some(text) = texts.text_read_by(get) else { continue };
            budget.count_steps(1 + text.len() / 8)?;

            // An ambiguous string does not end the loop, since a later get may still refute the history.
            match texts.pieces.of(text, calls[get].end) {
                Decomposition::Of(pieces) => texts.record(get, &pieces),
                Decomposition::OfNothingKnown => return Ok(texts.refuted(vec![get])),
                Decomposition::InSeveralWays => is_unambiguous = false,
            }
        }

        if is_unambiguous { texts.try_writers(budget) } else { Ok(TextResult::Undecided) }
    }

    /// Records the values that a get shows.
    fn record(&mut self, get: usize, pieces: &[u32]) {
        let mut before = None;
        for &piece in pieces {
            let next = self.texts.len() as u32;
            let place = *self.places.entry((before, piece)).or_insert(next);
            if place == next {
                let Piece { puts, appends, .. } = &self.pieces.all[piece as usize];
                let may_be_repeated = match before {
                    None => !puts.is_empty() && puts.len() + appends.len() > 1,
                    Some(before) => self.texts[before as usize].may_be_repeated,
                };

                self.texts.push(ObservedText { before, seen_by: get, may_be_repeated });
                self.ending[piece as usize].push(place);
            }

            before = Some(place);
        }

        self.found[get] = before;
    }

    /// Tries the possible assignments of calls to values.
    fn try_writers(&self, budget: &mut Budget<'_>) -> Result<TextResult, BudgetExhausted> {
        let mut writers: Vec<Vec<Writers>> = Vec::with_capacity(self.ending.len());
        for piece in 0..self.ending.len() {
            budget.count_steps(1)?;
            let possible = self.writers(piece);
            if possible.is_empty() {
                // The gets show this piece more often, or earlier, than calls can have written it.
                let gets = self.ending[piece].iter().map(|&text| self.texts[text as usize].seen_by).collect();
                return Ok(self.refuted(gets));
            } else if possible.len() > MAX_POSSIBILITIES {
                return Ok(TextResult::Undecided);
            }

            writers.push(possible);
        }

        let mut of_call = vec![None; self.calls.len()];
        for (piece, Piece { puts, appends, .. }) in self.pieces.all.iter().enumerate() {
            puts.iter().chain(appends).for_each(|&call| of_call[call as usize] = Some(piece));
        }

        let mut choices = Choices::new(writers.iter().map(Vec::len).collect());
        let mut all_refuted = Vec::new();
        let mut is_proof = true;
        loop {
            let chosen = writers.iter().zip(&choices.chosen).map(|(possible, &chosen)| &possible[chosen]);
            let refuted = match self.as_register(chosen, budget)? {
                Ok(order) => return Ok(TextResult::Order(order)),
                Err(refuted) => refuted,
            };

            if refuted.is_empty() {
                return Ok(TextResult::Undecided);
            }

            // The register check assumes unique values, so a contradiction on a possibly repeated one proves nothing.
            is_proof &= !refuted.iter().any(|&call| self.may_be_repeated(call, &writers, &choices));

            // Only another writer for one of the pieces involved can resolve the contradiction.
            let involved: Vec<usize> = refuted.iter().filter_map(|&call| of_call[call]).collect();
            let open: Vec<usize> = involved.iter().copied().filter(|&piece| writers[piece].len() > 1).collect();

            // The gets that have shown these pieces first rule out the writers that were not tried.
            let texts = involved.iter().flat_map(|&piece| &self.ending[piece]);
            all_refuted.extend(texts.map(|&text| self.texts[text as usize].seen_by));
            all_refuted.extend(refuted);

            if open.is_empty() || !choices.refuse(open, budget)? {
                return Ok(if is_proof { self.refuted(all_refuted) } else { TextResult::Undecided });
            }
        }
    }

    /// Returns all ways in which the calls with this piece can have written the values that end with it.
    fn writers(&self, piece: usize) -> Vec<Writers> {
        let Piece { puts, appends, .. } = &self.pieces.all[piece];
        let mut ways: Vec<Writers> = vec![Vec::new()];
        for &text in &self.ending[piece] {
            let ObservedText { before, seen_by, .. } = self.texts[text as usize];

            // A put replaces the whole string, so it can only have written the first piece.
            let puts = puts.iter().filter(|_| before.is_none());
            let in_time = |call: &&u32| self.calls[**call as usize].start < self.calls[seen_by].end;
            let calls: Vec<u32> = puts.chain(appends).filter(in_time).copied().collect();
            let longer = |way: Writers| {
                let free: Vec<u32> = calls.iter().copied().filter(|call| !way.contains(call)).collect();
                free.into_iter().map(move |call| [&way[..], &[call]].concat())
            };

            ways = ways.into_iter().flat_map(longer).take(MAX_POSSIBILITIES + 1).collect();
            if ways.len() > MAX_POSSIBILITIES {
                break;
            }
        }

        ways
    }

    /// True if the call wrote or read a value that may have been there twice.
    fn may_be_repeated(&self, call: usize, writers: &[Vec<Writers>], choices: &Choices) -> bool {
        let texts = self.ending.iter().enumerate().flat_map(|(piece, texts)| {
            texts.iter().zip(&writers[piece][choices.chosen[piece]]).filter(|(_, writer)| **writer as usize == call)
        });
        let made = texts.map(|(text, _)| *text).next();
        made.or(self.found[call]).is_some_and(|text| self.texts[text as usize].may_be_repeated)
    }

    /// Checks the history as a register in which these calls wrote the values. Returns a linearization, or calls that
    /// have none.
    fn as_register<'m>(
        &self,
        writers: impl Iterator<Item = &'m Writers>,
        budget: &mut Budget<'_>,
    ) -> Result<Result<Vec<usize>, Vec<usize>>, BudgetExhausted> {
        let mut made: Vec<Option<u32>> = vec![None; self.calls.len()];
        for (texts, writers) in self.ending.iter().zip(writers) {
            texts.iter().zip(writers).for_each(|(&text, &call)| made[call as usize] = Some(text));
        }

        let model = AnyRegister::of(&RegisterRules::default(), true);
        let mut history = KeyHistory::new(&model);
        let initially = history.init;
        let mut numbers = Vec::with_capacity(self.calls.len());

        for (number, call) in self.calls.iter().enumerate() {
            budget.count_steps(1)?;
            // An uncertain call is not needed if its value was not read.
            if !call.must && made[number].is_none() {
                continue;
            }

            // A write whose result was never read gets a value of its own, which no get can have returned.
            let unseen = (self.texts.len() + number) as u32;
            let mut held = |text: Option<u32>| text.map_or(initially, |text| history.data.intern(&Value::from(text)));
            let op = match (&call.op, made[number]) {
                (KvOp::Get(_), _) => RegisterOp::Read(held(self.found[number])),
                (KvOp::Append(_), Some(text)) => {
                    RegisterOp::Cas(held(self.texts[text as usize].before), held(Some(text)))
                }
                (KvOp::Put(_) | KvOp::Append(_), text) => RegisterOp::Write(held(text.or(Some(unseen)))),
            };

            numbers.push(number);
            let ModelCall { start, end, ret, process, must, .. } = *call;
            history.calls.push(ModelCall { op, start, end, ret, process, must });
        }

        let of = |calls: Vec<usize>| calls.into_iter().map(|call| numbers[call]).collect();
        Ok(match registers::judge(&model, &history, budget)? {
            registers::RegisterResult::Order(order, _) => Ok(of(order)),
            registers::RegisterResult::Refuted(refuted, _) => {
                let refuted: Vec<usize> = of(refuted);
                let shown = refuted.iter().filter_map(|&call| Some(self.texts[made[call]? as usize].seen_by));
                Err(refuted.iter().copied().chain(shown).collect())
            }
            registers::RegisterResult::Undecided => Err(Vec::new()),
        })
    }

    /// Returns the result that these calls have no linearization, together with all calls that wrote pieces they read.
    fn refuted(&self, mut calls: Vec<usize>) -> TextResult {
        let returned = calls.iter().copied().filter(|&call| self.calls[call].must);
        let Some(blocker) = returned.max_by_key(|&call| self.calls[call].end) else { return TextResult::Undecided };
        let texts: Vec<&str> = calls.iter().filter_map(|&call| self.text_read_by(call)).collect();
        let is_part = |&call: &usize| match &self.calls[call].op {
            KvOp::Get(_) => false,
            KvOp::Put(piece) | KvOp::Append(piece) => texts.iter().any(|text| text.contains(piece.as_str())),
        };

        let in_time = |&call: &usize| self.calls[call].start < self.calls[blocker].end;
        calls.extend((0..self.calls.len()).filter(in_time).filter(is_part));
        calls.sort_unstable();
        calls.dedup();
        TextResult::Refuted { calls, blocker }
    }

    fn text_read_by(&self, call: usize) -> Option<&str> {
        match &self.calls[call].op {
            KvOp::Get(text) => Some(text.as_str()),
            KvOp::Put(_) | KvOp::Append(_) => None,
        }
    }
}
