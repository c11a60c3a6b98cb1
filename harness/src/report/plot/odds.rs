//! The probability of a violation over the time of its run.

use maud::html;

use super::frame::{Plot, RED, TimeAxis};
use super::shapes::GridLine;
use crate::report::explanation::Odds;

const HEIGHT: u32 = 140;
/// The room above the line of 100 %, for its label.
const HEAD: f64 = 18.0;

pub(crate) fn plot(axis: &TimeAxis<'_>, curve: &[Odds]) -> Plot {
    let y = |share: f64| HEAD + (1.0 - share) * (f64::from(HEIGHT) - HEAD);
    let level = |percent: u32| GridLine { position: y(f64::from(percent) / 100.0), label: format!("{percent} %") };

    let points: Vec<String> =
        curve.iter().map(|odds| format!("{:.1},{:.1}", axis.x(odds.seconds), y(odds.tries.share()))).collect();
    let line = html! {
        polyline points=(points.join(" ")) fill="none" stroke=(RED) stroke-width="2" {}
        @for odds in curve {
            circle cx=(format!("{:.1}", axis.x(odds.seconds))) cy=(format!("{:.1}", y(odds.tries.share()))) r="2.5" fill=(RED) {
                title { (format!("{:.3} s: {} continuations fail", odds.seconds, odds.tries)) }
            }
        }
    };

    let title = "Share of the continuations from each moment that end in the violation";
    Plot { svg_only: line, ..axis.chart(title, HEIGHT, [0, 50, 100].map(level).into(), Vec::new()) }
}
