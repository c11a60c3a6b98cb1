//! The times of a row.

use super::MappedRow;
use crate::history::ReadError;
use crate::history::log::mapping::Field;
use crate::history::log::times::{self, LATEST, TimeForms};

impl MappedRow<'_> {
    pub(in crate::history::log) fn time(&self, forms: &mut TimeForms, field: Field) -> Result<Option<i64>, ReadError> {
        let written = self.text(field);
        let unit = self.binding.unit(field);
        let time = match field {
            _ if written.is_empty() || written == "-" => return Ok(None),
            Field::Duration => times::duration(&written, unit, self.row.separator()),
            _ => forms.read(&written, unit, self.row.separator()),
        };
        time.map(Some).map_err(|problem| self.row.error(self.binding.get(field), problem))
    }

    /// Reads the start and the end of an operation, from any two of these and its duration.
    pub(in crate::history::log) fn interval(&self, forms: &mut TimeForms) -> Result<(i64, Option<i64>), ReadError> {
        let has_start = self.binding.get(Field::Start).is_some() || self.binding.get(Field::Duration).is_none();
        let start_field = if has_start || self.binding.get(Field::End).is_some() { Field::Start } else { Field::Time };
        let start = self.time(forms, start_field)?;
        let end = self.time(forms, Field::End)?;

        let duration = if start.is_some() && end.is_some() { None } else { self.time(forms, Field::Duration)? };
        if duration.is_some() && forms.has_bare_numbers {
            return Err(self
                .row
                .error(None, "to add a duration to a time that is a number, `--time-unit` has to name its unit"));
        }

        let start = start.or_else(|| Some((end? - duration?).max(0)));
        let Some(start) = start else {
            return Err(match self.binding.get(start_field) {
                None => self.no_column("start"),
                at => self.row.error(at, "expected the start of the operation, found nothing"),
            });
        };

        match end.or(duration.map(|duration| start.saturating_add(duration).min(LATEST))) {
            Some(end) if end < start => {
                Err(self.row.error(self.binding.get(Field::End), "the operation ends before it starts"))
            }
            end => Ok((start, end)),
        }
    }
}
