//! A run in the formats of other tools, a file each. All of them read the history once, event by event.

mod otlp;
#[cfg(feature = "parquet")]
mod parquet;
#[cfg(feature = "perfetto")]
mod perfetto;
mod source;

use std::io::Write;

use anyhow::Result;
use grudge_console::exit::Failure;

pub use source::ExportSource;

/// A file format to which a run can be exported.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum ExportFormat {
    /// A trace for ui.perfetto.dev: a track for each process, fault and node
    Perfetto,
    /// OpenTelemetry spans as JSON lines: one trace, with a span for each operation and fault
    Otlp,
    /// A table with a row for each operation
    Parquet,
}

impl ExportFormat {
    pub fn extension(self) -> &'static str {
        match self {
            ExportFormat::Perfetto => "pftrace",
            ExportFormat::Otlp => "otlp.jsonl",
            ExportFormat::Parquet => "parquet",
        }
    }

    /// Refuses a format that this build leaves out.
    pub fn check_built(self) -> Result<(), Failure> {
        match self {
            ExportFormat::Perfetto if !cfg!(feature = "perfetto") => Err(Failure::left_out("Perfetto", "perfetto")),
            ExportFormat::Parquet if !cfg!(feature = "parquet") => Err(Failure::left_out("Parquet", "parquet")),
            _ => Ok(()),
        }
    }

    pub fn write(self, source: &ExportSource<'_>, sink: &mut (dyn Write + Send)) -> Result<()> {
        match self {
            #[cfg(feature = "perfetto")]
            ExportFormat::Perfetto => perfetto::write(source, sink),
            ExportFormat::Otlp => otlp::write(source, sink),
            #[cfg(feature = "parquet")]
            ExportFormat::Parquet => parquet::write(source, sink),
            #[cfg(not(all(feature = "parquet", feature = "perfetto")))]
            _ => Ok(self.check_built()?),
        }
    }
}
