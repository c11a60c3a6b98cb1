//! The section with what had to happen for the violation, if the run was explained.

use grudge_testbed::console::names::capitalized;
use maud::{Markup, html};

use super::layout::table;
use super::plots::figure;
use super::text::sentence;
use super::view::RunView;
use crate::explanation::{Curve, Explanation, Need, Tries, WrongStep};
use crate::plot::{self, TimeAxis};

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let Some(explanation) = Explanation::read(run.folder) else { return Markup::default() };
    html! {
        section {
            h2 { "What had to happen" }
            @match &explanation {
                Explanation::Odds { curves, wrong_step } => {
                    @for line in wrong_step.iter().flat_map(WrongStep::lines) { p { (sentence(&capitalized(&line))) "." } }
                    @for curve in curves { (odds(run, curve)) }
                    p.quiet { "Each continuation has other delays, losses and effects of crashes." }
                }
                Explanation::Needs { whole, parts } => (needs(*whole, parts)),
            }
        }
    }
}

fn odds(run: &RunView<'_>, curve: &Curve) -> Markup {
    let axis = TimeAxis { moment: curve.jump.as_ref().map(|jump| jump.seconds), ..run.axis() };
    html! {
        @for line in curve.lines() { p { (sentence(&capitalized(&line))) "." } }
        (figure(&plot::odds::plot(&axis, curve)))
    }
}

fn needs(whole: Tries, parts: &[Need]) -> Markup {
    let rows = html! {
        @for need in parts {
            tr { td { (need.part) } td.number { (need.without) } td { (need.conclusion(whole)) } }
        }
    };

    html! {
        p { "With all its faults and settings, the test has failed in " (whole) " runs." }
        (table(&["left out", "failed runs", "conclusion"], rows))
    }
}
