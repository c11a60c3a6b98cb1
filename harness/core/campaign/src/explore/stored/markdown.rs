//! The summary of a search for the page of a CI job.

use grudge_reports::bug_report::markdown::{code, fenced, prose};
use grudge_testbed::console::names::{capitalized, counted};
use grudge_testbed::console::text::plain;
use grudge_testbed::store;

use super::super::summary::names;
use super::{NextCommand, StoredSearch};

impl StoredSearch {
    /// Renders its defects and its gaps as Markdown.
    pub fn markdown(&self) -> String {
        let mut blocks =
            vec![format!("## Search of {}: {}", code(self.system()), self.verdict()), prose(&self.headline())];

        for defect in self.defects() {
            let record = defect.record;
            let NextCommand { line, .. } = self.command_for(&defect);
            let comments = record.outline().into_iter().map(|line| format!("# {}\n", line.replace('\n', " ")));

            blocks.push(format!("### Defect {}: {}", defect.number, code(record.name())));
            blocks.push(format!("{} It has shown in {}.", prose(&defect.headline()), counted(record.runs(), "run")));
            blocks.push(fenced("sh", &plain(&(comments.collect::<String>() + &line))));
            blocks.push(list(record.explanation()));
        }

        if let Some(matrix) = self.outages() {
            blocks.push(format!("### Outages\n\n{}.", prose(&matrix.headline())));
            blocks.push(fenced("text", &plain(&matrix.lines().join("\n"))));
        }

        let gaps = self.record.outlook.gaps().into_iter().map(|(title, all)| format!("{title}: {}", names(all)));
        blocks.push(format!("### What was tried\n\n{}. It had {}.", capitalized(&self.circumstances()), self.effort()));
        blocks.push(list(self.record.notes.iter().cloned().chain(gaps).collect()));
        blocks.push(format!("The page of this search is {}.", code(&store::relative(&self.page_file()))));

        blocks.retain(|block| !block.is_empty());
        blocks.join("\n\n") + "\n\n"
    }
}

fn list(items: Vec<String>) -> String {
    items.iter().map(|item| format!("- {}", prose(item))).collect::<Vec<_>>().join("\n")
}
