//! The log of a replica's process.

use std::borrow::Cow;
use std::fmt;

use tracing::{Event, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets, filter_fn};
use tracing_subscriber::fmt::format::{Format, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;

/// The modules of the replicas' crates, each with its name in the log. Stored tests have triggers that wait for whole
/// lines, so these names must not follow the code when it moves.
const MODULES: [(&str, &str); 9] = [
    ("grudge_nodes_core", "grudge_nodes"),
    ("grudge_nodes_etcd", "grudge_nodes::frontends::etcd"),
    ("grudge_nodes_protocols", "grudge_nodes::protocols"),
    ("grudge_nodes_raft::kv", "grudge_nodes::stores::kv"),
    ("grudge_nodes_raft::raft", "grudge_nodes::protocols::raft"),
    ("grudge_nodes_registries", "grudge_nodes::protocols::registry"),
    ("grudge_nodes_zab::zab", "grudge_nodes::protocols::zab"),
    ("grudge_nodes_zab::znode", "grudge_nodes::stores::znode"),
    ("grudge_nodes_zab::zookeeper", "grudge_nodes::frontends::zookeeper"),
];

/// Logs to stderr. `GRUDGE_LOG` takes a level, or levels for modules such as `grudge_nodes=debug`.
pub(super) fn to_stderr() {
    let given = std::env::var("GRUDGE_LOG").ok().and_then(|text| text.parse().ok());
    let levels = given.unwrap_or_else(|| Targets::new().with_default(LevelFilter::INFO));

    // Without the hint, each request would look at dozens of disabled lines in the libraries.
    let most = levels.iter().map(|(_, level)| level).chain(levels.default_level()).max().unwrap_or(LevelFilter::OFF);
    let filter = filter_fn(move |line| levels.would_enable(&name_in_log(line.target()), line.level()));
    let filter = filter.with_max_level_hint(most);

    let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(std::io::stderr).event_format(Lines);

    // A caller in the same process may have installed a subscriber already.
    let _ = tracing_subscriber::registry().with(lines).with(filter).try_init();
}

fn name_in_log(target: &str) -> Cow<'_, str> {
    let moved = MODULES.iter().find_map(|(module, name)| Some(format!("{name}{}", target.strip_prefix(module)?)));
    moved.map_or(Cow::Borrowed(target), Cow::Owned)
}

/// The usual format of lines, with the names of [`MODULES`].
struct Lines;

impl<S: Subscriber + for<'a> LookupSpan<'a>, N: for<'a> FormatFields<'a> + 'static> FormatEvent<S, N> for Lines {
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let mut line = String::new();
        Format::default().format_event(context, Writer::new(&mut line), event)?;

        let target = event.metadata().target();
        writer.write_str(&line.replacen(target, &name_in_log(target), 1))
    }
}
