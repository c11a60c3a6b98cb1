//! `grudge check --draw`: draws counterexamples and plots.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use grudge_checkers::checker::Checker;
use grudge_checkers::graph::HistoryGraph;
use grudge_checkers::history::{History, Tape};
use grudge_checkers::transactions::Inference;
use grudge_checkers::verdict::Verdict;
use grudge_checkers::{timeline, transactions};
use grudge_reports::plot::picture::HistoryPlots;

/// The drawings of one history in a folder.
pub(super) struct Drawings<'a> {
    folder: &'a Path,
    /// The name of the history's file, with which theirs begin.
    name: String,
}

impl<'a> Drawings<'a> {
    pub(super) fn new(folder: &'a Path, history: &str) -> Result<Drawings<'a>> {
        fs::create_dir_all(folder).with_context(|| format!("cannot create the folder {}", folder.display()))?;
        let name = Path::new(history).file_name().map_or_else(|| history.into(), |name| name.to_string_lossy());
        Ok(Drawings { folder, name: name.into_owned() })
    }

    pub(super) fn write(&self, extension: &str, drawing: &str) -> Result<()> {
        let path = self.folder.join(format!("{}.{extension}", self.name));
        fs::write(&path, drawing).with_context(|| format!("cannot write {}", path.display()))
    }

    /// Draws the latencies and rates of a history, if it has times.
    pub(super) fn plots(&self, tape: &dyn Tape) -> Result<()> {
        let mut history = History::default();

        // The verdict reports read errors and events that do not pair.
        let _ = tape.play(&mut |event| history.events.push(event.clone()));

        let Ok(drawn) = HistoryPlots::of(history) else { return Ok(()) };
        for (what, plot) in ["latency", "quantiles", "rate"].into_iter().zip(drawn.plots.chunks(1)) {
            self.write(&format!("{what}.svg"), &drawn.svg(plot))?;
        }
        Ok(())
    }

    /// Draws for transactions one cycle of each kind, as DOT and SVG; otherwise the operations of the counterexample as
    /// a timeline in SVG, and their order as DOT.
    pub(super) fn counterexample(&self, checker: Option<Checker>, tape: &dyn Tape, verdict: &Verdict) -> Result<()> {
        if let Some(Checker::Transactions(promise)) = checker
            && promise.inference != Inference::Timestamps
        {
            for finding in transactions::analyse(tape, promise).findings {
                if let Some(cycle) = finding.cycle {
                    self.write(&format!("{}.dot", finding.anomaly), &cycle.dot())?;
                    self.write(&format!("{}.svg", finding.anomaly), &cycle.svg())?;
                }
            }
        } else if let Verdict::Invalid { witness } = verdict {
            let history: History = witness.events.iter().cloned().collect();
            let operations = history.operations().context("the counterexample is not a history")?;
            self.write("dot", &HistoryGraph::new(&operations).dot())?;
            self.write("svg", &timeline::explained(witness, checker))?;
        }
        Ok(())
    }
}
