//! The section with what had to happen for the violation, if the run was explained.

use grudge_testbed::console::names::capitalized;
use maud::{Markup, html};

use super::layout::figure;
use super::text::sentence;
use super::view::RunView;
use crate::explanation::{Curve, Explanation, Needs, WrongStep};
use crate::plot::TimeAxis;

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let Some(explanation) = Explanation::read(run.folder) else { return Markup::default() };
    html! {
        section {
            h2 { "What had to happen" }
            @if let Explanation::Odds { wrong_step, .. } = &explanation {
                @for line in wrong_step.iter().flat_map(WrongStep::lines) { p { (sentence(&capitalized(&line))) "." } }
            }
            @if !explanation.curves().is_empty() {
                @for curve in explanation.curves() { (odds(run, curve)) }
                p.quiet { "Each continuation has other delays, losses and effects of crashes." }
            }
            @if let Some(found) = explanation.needs() { (needs(found)) }
        }
    }
}

fn odds(run: &RunView<'_>, curve: &Curve) -> Markup {
    let axis = TimeAxis { moment: curve.jump.as_ref().map(|jump| jump.seconds), ..run.axis() };
    html! {
        @for line in curve.lines() { p { (sentence(&capitalized(&line))) "." } }
        (figure(&super::odds::plot(&axis, curve)))
    }
}

fn needs(needs: &Needs) -> Markup {
    html! {
        @for line in needs.lines() { p { (sentence(&capitalized(&line))) "." } }
        @if let Some(test) = &needs.test {
            p.quiet { "The test with only the needed faults is " code { (test) } " in the folder of this run." }
        }
    }
}
