//! The gap in a read of a set, which says more than the beginning of a long list.

use grudge_checkers_history::Kind;

use super::Bar;

/// The number of elements that are shown on each side of the gap.
const NEIGHBOURS: usize = 2;

/// If a read lacks a number whose `add` had succeeded before it, returns its result around that place.
pub(super) fn in_read(read: &Bar<'_>, bars: &[Bar<'_>]) -> Option<String> {
    let (_, result) = read.end.filter(|_| read.invoke.f.starts_with("read"))?;
    let mut elements: Vec<i64> = result.value.as_array()?.iter().map(|it| it.as_i64()).collect::<Option<_>>()?;
    elements.sort_unstable();

    let has_succeeded_before = |bar: &&Bar<'_>| bar.end.is_some_and(|(at, end)| end.kind == Kind::Ok && at < read.call);
    let added = bars.iter().filter(|bar| bar.invoke.f == "add").filter(has_succeeded_before);
    let mut added = added.filter_map(|bar| bar.invoke.value.as_i64());
    let (missing, place) = added.find_map(|element| Some((element, elements.binary_search(&element).err()?)))?;

    let from = place.saturating_sub(NEIGHBOURS);
    let to = elements.len().min(place + NEIGHBOURS);
    let mut words: Vec<String> = elements[from..to].iter().map(i64::to_string).collect();
    words.insert(place - from, format!("(no {missing})"));

    let dots = |is_cut: bool| if is_cut { "…" } else { "" };
    Some(format!("[{}{}{}]", dots(from > 0), words.join(" "), dots(to < elements.len())))
}
