//! Notices an access log that lacks the bodies of its requests or of its responses, as most do until they are added.

use super::mapping::{Field, Status};
use super::row::MappedRow;
use crate::Action;

/// Fewer reads of one host may all have found their keys empty.
const MIN_EMPTY_READS: usize = 20;

/// Returns the reason why files with these names cannot be checked, if so.
pub(super) fn flaw(files: &[(String, Bodies)]) -> Option<String> {
    let has_results = files.iter().any(|(_, bodies)| bodies.of_reads == Some(true));
    files.iter().find_map(|(name, bodies)| {
        let of_reads = bodies.of_reads.filter(|_| !has_results || bodies.reads >= MIN_EMPTY_READS);
        Bodies { of_reads, ..*bodies }.flaw(name)
    })
}

/// Whether any write and any read of a file has a value; none as long as there was none that needs one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Bodies {
    of_writes: Option<bool>,
    of_reads: Option<bool>,
    reads: usize,
}

impl Bodies {
    /// Takes the row of a whole operation.
    pub(super) fn add(&mut self, mapped: &MappedRow<'_>, name: &str, status: Status) {
        let outcomes = &mapped.reading.mapping.outcomes;
        if status != Status::Ok || outcomes.is_empty() {
            return;
        }

        let action = Action::of(name);
        let has_any = match action {
            Some(Action::Overwrite) => &mut self.of_writes,
            Some(Action::Find) => &mut self.of_reads,
            _ => return,
        };
        let is_read = action == Some(Action::Find);
        self.reads += usize::from(is_read);

        // Where no status says that a key is empty, an empty cell may.
        let is_http = || matches!(mapped.text(Field::Type).as_bytes(), [b'2', _, _]);
        if *has_any != Some(true) && (is_http() || outcomes.values().any(|status| *status == Status::Absent)) {
            *has_any = Some(match is_read {
                true => mapped.answer_fields().any(|field| !mapped.is_blank(Some(field))),
                false => !mapped.is_blank(mapped.value_field(Field::Argument)),
            });
        }
    }

    fn flaw(self, file: &str) -> Option<String> {
        let lacking = match (self.of_writes, self.of_reads) {
            (Some(false), Some(false)) => "no write has its value and no read its result",
            (Some(false), _) => "no write has its value",
            (_, Some(false)) => "no read has a result",
            _ => return None,
        };
        Some(format!("in {file}, {lacking}; the log needs the bodies, or what stands for them, such as ETags"))
    }
}
