//! Automerge's columnar, run-length encoding. (Automerge binary format, “Column types”)
//!
//! ```text
//!  table:    count │ specification, bytes │ …      specification: ID << 4 │ deflated << 3 │ type
//!  runs:     n > 0: n times the next value │ n < 0: -n values │ 0: as many nulls as the next number says
//!  booleans: how many false, how many true, how many false, …
//! ```
//!
//! A column that is absent or exhausted reads as null or false.

use std::borrow::Cow;

use flate2::bufread::DeflateDecoder;

use crate::encoding::{field, inflate, signed, take, unsigned};
use crate::error::DecodeError;

const DEFLATED: u64 = 1 << 3;
/// Maximum number of columns in one table. Automerge defines 16.
const COLUMNS_MAX: u64 = 256;

/// The specifications and sizes of a table's columns.
pub(super) struct Layout(Vec<(u64, u64)>);

impl Layout {
    pub(super) fn read(rest: &mut &[u8]) -> Result<Self, DecodeError> {
        let count = unsigned(rest)?;
        if count > COLUMNS_MAX {
            return Err(DecodeError::Malformed("a table has too many columns"));
        }
        let column = |_| Ok((unsigned(rest)?, unsigned(rest)?));
        let columns: Vec<(u64, u64)> = (0..count).map(column).collect::<Result<_, _>>()?;
        if !columns.is_sorted_by(|a, b| a.0 & !DEFLATED < b.0 & !DEFLATED) {
            return Err(DecodeError::Malformed("columns are not in order"));
        }
        Ok(Self(columns))
    }

    /// Reads and decompresses the columns' data.
    pub(super) fn read_table<'a>(
        self,
        rest: &mut &'a [u8],
        bytes_left: &mut u64,
    ) -> Result<Table<'a>, DecodeError> {
        let mut columns = Vec::new();
        for (specification, bytes) in self.0 {
            let data = match (take(rest, bytes)?, specification & DEFLATED) {
                (data, 0) => Cow::Borrowed(data),
                (data, _) => Cow::Owned(inflate(DeflateDecoder::new(data), bytes_left)?),
            };
            columns.push((specification & !DEFLATED, data));
        }
        Ok(Table(columns))
    }
}

/// Decompressed columns, by specification.
pub(super) struct Table<'a>(Vec<(u64, Cow<'a, [u8]>)>);

impl Table<'_> {
    pub(super) fn bytes(&self, name: u64) -> &[u8] {
        self.0.iter().find(|(other, _)| *other == name).map_or(&[], |(_, data)| data)
    }

    pub(super) fn numbers(&self, name: u64) -> Runs<'_, u64> {
        Runs::new(self.bytes(name), unsigned)
    }

    pub(super) fn strings(&self, name: u64) -> Runs<'_, &[u8]> {
        Runs::new(self.bytes(name), field)
    }

    pub(super) fn deltas(&self, name: u64) -> Deltas<'_> {
        Deltas { runs: Runs::new(self.bytes(name), signed), sum: 0 }
    }

    pub(super) fn booleans(&self, name: u64) -> Booleans<'_> {
        Booleans { data: self.bytes(name), left: 0, value: true }
    }
}

/// Reads a run-length encoded column row by row.
pub(super) struct Runs<'a, T> {
    data: &'a [u8],
    read: fn(&mut &'a [u8]) -> Result<T, DecodeError>,
    /// The number of rows left in the current run.
    left: u64,
    is_literal: bool,
    value: Option<T>,
}

impl<'a, T: Copy> Runs<'a, T> {
    fn new(data: &'a [u8], read: fn(&mut &'a [u8]) -> Result<T, DecodeError>) -> Self {
        Self { data, read, left: 0, is_literal: false, value: None }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.left == 0 && self.data.is_empty()
    }

    /// Returns the number of rows before the end or the first error, in time proportional to the bytes.
    pub(super) fn rows(mut self) -> u64 {
        let mut rows = 0_u64;
        while !self.is_exhausted() && self.next().is_ok() {
            let skipped = if self.is_literal { 0 } else { std::mem::take(&mut self.left) };
            rows = rows.saturating_add(1).saturating_add(skipped);
        }
        rows
    }

    /// Skips rows in time proportional to their bytes. `see` gets each value that isn't null, with its number of rows.
    pub(super) fn skip_with(
        &mut self,
        mut rows: u64,
        mut see: impl FnMut(T, u64),
    ) -> Result<(), DecodeError> {
        while rows > 0 && !self.is_exhausted() {
            let value = self.next()?;
            let repeats = if self.is_literal { 0 } else { self.left.min(rows - 1) };
            self.left -= repeats;
            rows = rows - 1 - repeats;
            value.into_iter().for_each(|value| see(value, 1 + repeats));
        }
        Ok(())
    }

    pub(super) fn skip(&mut self, rows: u64) -> Result<(), DecodeError> {
        self.skip_with(rows, |_, _| {})
    }

    #[inline]
    pub(super) fn next(&mut self) -> Result<Option<T>, DecodeError> {
        while self.left == 0 {
            if self.data.is_empty() {
                return Ok(None);
            }
            let count = signed(&mut self.data)?;
            self.is_literal = count < 0;
            self.left = if count == 0 { unsigned(&mut self.data)? } else { count.unsigned_abs() };
            self.value = (count > 0).then(|| (self.read)(&mut self.data)).transpose()?;
        }
        self.left -= 1;
        if self.is_literal { (self.read)(&mut self.data).map(Some) } else { Ok(self.value) }
    }
}

/// Reads a column that stores each number as the difference from the previous one.
pub(super) struct Deltas<'a> {
    runs: Runs<'a, i64>,
    sum: i64,
}

impl Deltas<'_> {
    pub(super) fn skip(&mut self, rows: u64) -> Result<(), DecodeError> {
        self.runs.skip_with(rows, |delta, rows| {
            self.sum = self.sum.wrapping_add(delta.wrapping_mul(rows.cast_signed()));
        })
    }

    pub(super) fn next_signed(&mut self) -> Result<Option<i64>, DecodeError> {
        let Some(delta) = self.runs.next()? else { return Ok(None) };
        self.sum = self.sum.wrapping_add(delta);
        Ok(Some(self.sum))
    }

    pub(super) fn next(&mut self) -> Result<Option<u64>, DecodeError> {
        let number = self.next_signed()?.map(u64::try_from).transpose();
        number.map_err(|_| DecodeError::Malformed("a counter is negative"))
    }
}

/// Reads a column of booleans.
pub(super) struct Booleans<'a> {
    data: &'a [u8],
    left: u64,
    value: bool,
}

impl Booleans<'_> {
    pub(super) fn skip(&mut self, mut rows: u64) -> Result<(), DecodeError> {
        while rows > 0 && (self.left > 0 || !self.data.is_empty()) {
            self.next()?;
            let repeats = self.left.min(rows - 1);
            self.left -= repeats;
            rows = rows - 1 - repeats;
        }
        Ok(())
    }

    pub(super) fn next(&mut self) -> Result<bool, DecodeError> {
        while self.left == 0 {
            if self.data.is_empty() {
                return Ok(false);
            }
            self.left = unsigned(&mut self.data)?;
            self.value = !self.value;
        }
        self.left -= 1;
        Ok(self.value)
    }
}

/// Rejects a null in a column that must have a value.
pub(super) fn required<T>(value: Option<T>) -> Result<T, DecodeError> {
    value.ok_or(DecodeError::Malformed("a required column has no value"))
}
