//! The times of a row.

use super::MappedRow;
use crate::log::mapping::{Field, TimeUnit};
use crate::log::resolution::{Resolutions, Timing};
use crate::log::times::{self, LATEST, TimeForms, WrittenTime};
use crate::log::widening::Widening;
use crate::{ReadError, text};

/// The times of an operation as they are written, or follow from those that are.
pub(in crate::log) struct RowInterval {
    pub start: i64,
    pub end: Option<i64>,
    pub timing: Timing,
}

impl MappedRow<'_> {
    pub(in crate::log) fn time(&self, forms: &mut TimeForms, field: Field) -> Result<Option<WrittenTime>, ReadError> {
        let written = self.text(field);
        let time = match field {
            _ if written.is_empty() || written == "-" => return Ok(None),
            Field::Duration => times::duration(&written, self.binding.unit(field), self.row.separator()),
            _ if let Some(format) = &self.reading.mapping.time_format => forms.read_formatted(&written, format),
            _ => forms.read(&written, self.unit_of_time(field, &written), self.row.separator()),
        };
        time.map(Some).map_err(|problem| self.row.error(self.binding.get(field), problem))
    }

    /// In nginx, `msec` is a time in seconds, with the milliseconds behind the point.
    fn unit_of_time(&self, field: Field, written: &str) -> Option<TimeUnit> {
        let unit = self.binding.unit(field)?;
        let is_of_nginx = unit == TimeUnit::Milliseconds
            && self.reading.mapping.time_unit.is_none()
            && self.row.columns[self.binding.get(field)?].ends_with("msec")
            && written.find('.').unwrap_or(written.len()) == 10;
        Some(if is_of_nginx { TimeUnit::Seconds } else { unit })
    }

    /// Reads how a conversion has widened an operation.
    pub(in crate::log) fn widening(&self) -> Widening {
        let nanoseconds = |at: Option<usize>| {
            let written = at.and_then(|at| text::natural(&self.row.text(at)));
            written.map_or(0, |written| i64::try_from(written).unwrap_or(LATEST))
        };
        Widening::from_parts(self.binding.widening.map(nanoseconds))
    }

    /// Reads the start and the end of an operation, from any two of these and its duration.
    pub(in crate::log) fn interval(
        &self,
        forms: &mut TimeForms,
        resolutions: &mut Resolutions,
    ) -> Result<RowInterval, ReadError> {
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

        let is_cut_off = start.zip(end).is_some_and(|(start, end)| end.nanoseconds < start.nanoseconds);
        resolutions.may_differ |=
            is_cut_off || forms.has_dates || self.binding.unit(Field::Start) != self.binding.unit(Field::End);
        for (field, time) in [(Field::Start, start), (Field::End, end), (Field::Duration, duration)] {
            time.into_iter().for_each(|time| resolutions.add(field, time));
        }

        let has_ended_before = |start| end.is_some_and(|end| end.nanoseconds.saturating_add(end.step) <= start);
        match [start, end, duration].map(|time| time.map(|time| time.nanoseconds)) {
            [Some(start), ..] if has_ended_before(start) => {
                Err(self.row.error(self.binding.get(Field::End), "the operation ends before it starts"))
            }
            [Some(start), end @ Some(_), _] => Ok(RowInterval { start, end, timing: Timing::WithEnd }),
            [Some(start), None, Some(duration)] => {
                let end = Some(start.saturating_add(duration).min(LATEST));
                Ok(RowInterval { start, end, timing: Timing::StartAndDuration })
            }
            [Some(start), None, None] => Ok(RowInterval { start, end: None, timing: Timing::Unmeasured }),
            [None, Some(end), Some(duration)] => {
                Ok(RowInterval { start: (end - duration).max(0), end: Some(end), timing: Timing::EndAndDuration })
            }
            [None, ..] => Err(match self.binding.get(start_field) {
                None => self.no_column("start"),
                at => self.row.error(at, "expected the start of the operation, found nothing"),
            }),
        }
    }
}
