//! The section with the versions of a run, and the commands that repeat it.

use grudge_testbed::console::names::{quoted, shortened};
use grudge_testbed::console::program;
use grudge_testbed::console::text::plain;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::store;
use maud::{Markup, html};

use super::layout::folding;
use super::view::RunView;

pub(super) fn section(RunView { results, folder, .. }: &RunView<'_>) -> Markup {
    let run = quoted(&store::relative(folder));
    let sim = if results.backend() == BackendKind::Simulation { " --sim" } else { "" };
    html! {
        (folding("Run it again", false, html! {
            dl {
                @if let Some(world) = &results.environment.world {
                    dt { "the same run" } dd { code { (program::name()) " replay " (run) } }
                    dt { "on real processes" } dd { code { (program::name()) " replay " (run) " --real" } }
                    dt { "under a debugger" } dd { code { (program::name()) " debug " (run) " --at EVENT" } }
                    dt { "this run" } dd { (plain(world.sentence().trim_end())) }
                } @else {
                    dt { "the same faults" } dd { code { (program::name()) " replay " (run) (sim) } }
                }
                @if results.verdict.name() == "invalid" { dt { "a smaller test" } dd { code { (program::name()) " shrink " (run) } } }
                @for (title, version) in results.environment.versions() { dt { (title) } dd { (plain(version)) } }
            }
            details {
                summary { "The test, as in " code { "test.toml" } }
                pre { (shortened(&results.spec.to_toml().unwrap_or_default(), 50_000)) }
            }
        }))
    }
}
