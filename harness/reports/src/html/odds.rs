//! The probability of a violation over the time of its run.

use maud::html;

use crate::explanation::{Curve, Remedy};
use crate::plot::{GridLine, Plot, RED, TimeAxis};

const HEIGHT: u32 = 140;
/// The room above the line of 100 %, for its label.
const HEAD: f64 = 18.0;

pub(super) fn plot(axis: &TimeAxis<'_>, curve: &Curve) -> Plot {
    let y = |share: f64| HEAD + (1.0 - share) * (f64::from(HEIGHT) - HEAD);
    let level = |percent: u32| GridLine { position: y(f64::from(percent) / 100.0), label: format!("{percent} %") };

    let points: Vec<String> =
        curve.points.iter().map(|odds| format!("{:.1},{:.1}", axis.x(odds.seconds), y(odds.tries.share()))).collect();
    let line = html! {
        polyline points=(points.join(" ")) fill="none" stroke=(RED) stroke-width="2" {}
        @for odds in &curve.points {
            circle cx=(format!("{:.1}", axis.x(odds.seconds))) cy=(format!("{:.1}", y(odds.tries.share()))) r="2.5" fill=(RED) {
                title { (format!("{:.3} s: {} continuations fail", odds.seconds, odds.tries)) }
            }
        }
    };

    let title = match curve.remedy {
        Remedy::Heal => "Share of the runs that fail if the faults end at that time",
        Remedy::Restart => "Share of the runs that fail if the faults end and all nodes restart at that time",
    };
    Plot { svg_only: line, ..axis.chart(title, HEIGHT, [0, 50, 100].map(level).into(), Vec::new()) }
}
