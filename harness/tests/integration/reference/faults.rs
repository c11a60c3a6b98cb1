//! The table of all faults, with the worlds in which each exists.

use grudge::fault::{BackendKind, FaultKind};
use grudge_testing::generated::{assert_current, with_tables};

use super::{page, path};

const PAGE: &str = "faults.md";

const TITLES: &str = "\
| fault | what it does | real processes | [hosts](hosts.md) | [simulated programs](sim-programs.md) | [state machines](simulation.md) |
|---|---|---|---|---|---|";

const WORLDS: [BackendKind; 4] =
    [BackendKind::Processes, BackendKind::Hosts, BackendKind::Programs, BackendKind::Simulation];

#[test]
fn the_table_of_faults_is_current() {
    let old = page(PAGE);
    assert!(old.contains("<!-- faults -->"), "docs/{PAGE} has no place for the table");

    let rows: String = FaultKind::ALL.iter().map(|kind| row(*kind)).collect();
    let new = with_tables(&old, |marker, _| (marker == "faults").then(|| format!("{TITLES}{rows}")));
    assert_current(&path(PAGE), &new);
}

fn row(kind: FaultKind) -> String {
    let name = kind.name();
    let section =
        if matches!(kind, FaultKind::Upgrade | FaultKind::Downgrade) { "upgrade-and-downgrade" } else { name };

    let summary = kind.about().help;
    let worlds = WORLDS.map(|world| if kind.supports(world) { "yes" } else { "no" });
    format!("\n| [`{name}`](#{section}) | {summary} | {} |", worlds.join(" | "))
}
