//! A run in the formats of other tools, a file each. All of them read the history once, event by event.

mod otlp;
#[cfg(feature = "parquet")]
mod parquet;
mod perfetto;
mod source;

use std::io::Write;

use anyhow::Result;

pub(crate) use source::ExportSource;

/// A file format to which a run can be exported.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum ExportFormat {
    /// A trace for ui.perfetto.dev: a track for each process, fault and node
    Perfetto,
    /// OpenTelemetry spans as JSON lines: one trace, with a span for each operation and fault
    Otlp,
    /// A table with a row for each operation
    Parquet,
}

impl ExportFormat {
    pub(crate) fn extension(self) -> &'static str {
        match self {
            ExportFormat::Perfetto => "pftrace",
            ExportFormat::Otlp => "otlp.jsonl",
            ExportFormat::Parquet => "parquet",
        }
    }

    pub(crate) fn write(self, source: &ExportSource<'_>, sink: &mut (dyn Write + Send)) -> Result<()> {
        match self {
            ExportFormat::Perfetto => perfetto::write(source, sink),
            ExportFormat::Otlp => otlp::write(source, sink),
            #[cfg(feature = "parquet")]
            ExportFormat::Parquet => parquet::write(source, sink),
            #[cfg(not(feature = "parquet"))]
            ExportFormat::Parquet => anyhow::bail!("this build cannot write Parquet"),
        }
    }
}
