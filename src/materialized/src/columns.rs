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

// The columns that the operations of changes and of documents both have.
pub(crate) const OBJECT_ACTOR: u64 = 0x01;
pub(crate) const OBJECT_COUNTER: u64 = 0x02;
pub(crate) const KEY_ACTOR: u64 = 0x11;
pub(crate) const KEY_COUNTER: u64 = 0x13;
pub(crate) const KEY_STRING: u64 = 0x15;
pub(crate) const ACTION: u64 = 0x42;
/// The action that writes a scalar.
pub(crate) const ACTION_PUT: u64 = 1;

/// One column of a table, with its rows still encoded.
pub(crate) struct Column<'a> {
    /// The column's specification, without the deflate bit.
    pub(crate) name: u64,
    pub(crate) is_deflated: bool,
    pub(crate) data: &'a [u8],
}

/// The type of a column's values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ColumnType {
    /// The number of rows in the following columns that belong to each row.
    Group,
    Number,
    Delta,
    Boolean,
    Text,
    /// Raw bytes whose lengths are in the preceding column.
    Bytes,
}

impl ColumnType {
    /// Returns the type that a column's name encodes.
    pub(crate) fn of(name: u64) -> Self {
        match name & 7 {
            0 => Self::Group,
            3 => Self::Delta,
            4 => Self::Boolean,
            5 => Self::Text,
            7 => Self::Bytes,
            _ => Self::Number,
        }
    }
}

/// The specifications and sizes of a table's columns.
pub(crate) struct Layout(Vec<(u64, u64)>);

impl Layout {
    /// Rejects duplicate columns, of which Automerge would use the last.
    pub(crate) fn read(rest: &mut &[u8]) -> Result<Self, DecodeError> {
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

    /// Reads the columns' data, and leaves it compressed.
    pub(crate) fn read_columns<'a>(
        self,
        rest: &mut &'a [u8],
    ) -> impl Iterator<Item = Result<Column<'a>, DecodeError>> {
        self.0.into_iter().map(|(specification, bytes)| {
            let name = specification & !DEFLATED;
            let is_deflated = specification & DEFLATED != 0;
            Ok(Column { name, is_deflated, data: take(rest, bytes)? })
        })
    }

    /// Reads and decompresses the columns' data.
    pub(crate) fn read_table<'a>(
        self,
        rest: &mut &'a [u8],
        bytes_left: &mut u64,
    ) -> Result<Table<'a>, DecodeError> {
        let mut columns = Vec::new();
        for column in self.read_columns(rest) {
            let Column { name, is_deflated, data } = column?;
            let data = if is_deflated {
                Cow::Owned(inflate(DeflateDecoder::new(data), bytes_left)?)
            } else {
                Cow::Borrowed(data)
            };
            columns.push((name, data));
        }
        Ok(Table(columns))
    }
}

/// Decompressed columns, by specification.
pub(crate) struct Table<'a>(Vec<(u64, Cow<'a, [u8]>)>);

impl Table<'_> {
    pub(crate) fn bytes(&self, name: u64) -> &[u8] {
        self.0.iter().find(|(other, _)| *other == name).map_or(&[], |(_, data)| data)
    }

    pub(crate) fn numbers(&self, name: u64) -> Runs<'_, u64> {
        Runs::new(self.bytes(name), unsigned)
    }

    pub(crate) fn strings(&self, name: u64) -> Runs<'_, &[u8]> {
        Runs::new(self.bytes(name), field)
    }

    pub(crate) fn deltas(&self, name: u64) -> Deltas<'_> {
        Deltas { runs: Runs::new(self.bytes(name), signed), sum: 0 }
    }

    pub(crate) fn booleans(&self, name: u64) -> Booleans<'_> {
        Booleans { data: self.bytes(name), left: 0, value: true }
    }
}

/// Consecutive rows with the same value.
pub(crate) struct Run<T> {
    pub(crate) rows: u64,
    /// `None` for null rows.
    pub(crate) value: Option<T>,
}

/// Reads a run-length encoded column.
pub(crate) struct Runs<'a, T> {
    data: &'a [u8],
    read: fn(&mut &'a [u8]) -> Result<T, DecodeError>,
    /// The number of rows left in the current run.
    left: u64,
    is_literal: bool,
    value: Option<T>,
}

impl<'a, T: Copy> Runs<'a, T> {
    pub(crate) fn new(data: &'a [u8], read: fn(&mut &'a [u8]) -> Result<T, DecodeError>) -> Self {
        Self { data, read, left: 0, is_literal: false, value: None }
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.left == 0 && self.data.is_empty()
    }

    /// Returns the number of rows before the end or the first error, in time proportional to the bytes.
    pub(crate) fn rows(mut self) -> u64 {
        let mut rows = 0_u64;
        while !self.is_exhausted() && self.next().is_ok() {
            let skipped = if self.is_literal { 0 } else { std::mem::take(&mut self.left) };
            rows = rows.saturating_add(1).saturating_add(skipped);
        }
        rows
    }

    /// Skips rows in time proportional to their bytes. `see` gets each value that isn't null, with its number of rows.
    pub(crate) fn skip_with(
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

    pub(crate) fn skip(&mut self, rows: u64) -> Result<(), DecodeError> {
        self.skip_with(rows, |_, _| {})
    }

    /// Returns the next row's value.
    #[inline]
    pub(crate) fn next(&mut self) -> Result<Option<T>, DecodeError> {
        if !self.find_row()? {
            return Ok(None);
        }
        self.left -= 1;
        self.read_value()
    }

    /// Returns the next row with its repetitions; `None` at the end.
    pub(crate) fn next_run(&mut self) -> Result<Option<Run<T>>, DecodeError> {
        if !self.find_row()? {
            return Ok(None);
        }
        let rows = if self.is_literal { 1 } else { self.left };
        self.left -= rows;
        Ok(Some(Run { rows, value: self.read_value()? }))
    }

    /// Starts the next run if the current one has ended. Returns whether there is another row.
    #[inline]
    fn find_row(&mut self) -> Result<bool, DecodeError> {
        while self.left == 0 {
            if self.data.is_empty() {
                return Ok(false);
            }
            let count = signed(&mut self.data)?;
            self.is_literal = count < 0;
            self.left = if count == 0 { unsigned(&mut self.data)? } else { count.unsigned_abs() };
            self.value = (count > 0).then(|| (self.read)(&mut self.data)).transpose()?;
        }
        Ok(true)
    }

    #[inline]
    fn read_value(&mut self) -> Result<Option<T>, DecodeError> {
        if self.is_literal { (self.read)(&mut self.data).map(Some) } else { Ok(self.value) }
    }
}

/// Reads a column that stores each number as the difference from the previous one.
pub(crate) struct Deltas<'a> {
    runs: Runs<'a, i64>,
    sum: i64,
}

impl Deltas<'_> {
    pub(crate) fn skip(&mut self, rows: u64) -> Result<(), DecodeError> {
        self.runs.skip_with(rows, |delta, rows| {
            self.sum = self.sum.wrapping_add(delta.wrapping_mul(rows.cast_signed()));
        })
    }

    pub(crate) fn next_signed(&mut self) -> Result<Option<i64>, DecodeError> {
        let Some(delta) = self.runs.next()? else { return Ok(None) };
        self.sum = self.sum.wrapping_add(delta);
        Ok(Some(self.sum))
    }

    pub(crate) fn next(&mut self) -> Result<Option<u64>, DecodeError> {
        let number = self.next_signed()?.map(u64::try_from).transpose();
        number.map_err(|_| DecodeError::Malformed("a counter is negative"))
    }
}

/// Reads a column of booleans.
pub(crate) struct Booleans<'a> {
    data: &'a [u8],
    left: u64,
    value: bool,
}

impl Booleans<'_> {
    pub(crate) fn skip(&mut self, mut rows: u64) -> Result<(), DecodeError> {
        while rows > 0 && (self.left > 0 || !self.data.is_empty()) {
            self.next()?;
            let repeats = self.left.min(rows - 1);
            self.left -= repeats;
            rows = rows - 1 - repeats;
        }
        Ok(())
    }

    pub(crate) fn next(&mut self) -> Result<bool, DecodeError> {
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
pub(crate) fn required<T>(value: Option<T>) -> Result<T, DecodeError> {
    value.ok_or(DecodeError::Malformed("a required column has no value"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::Writer;

    /// The decoding budget counts runs, and must see exactly the rows that are decoded later.
    #[test]
    fn runs_and_rows_yield_the_encoded_values() {
        for seed in 0..500 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut column = Writer::default();
            let mut expected = Vec::new();
            for _ in 0..random.usize(..8) {
                let count = random.i64(-3..=3);
                column.signed(count);
                if count == 0 {
                    let nulls = random.usize(..3);
                    column.count(nulls);
                    expected.extend(vec![None; nulls]);
                    continue;
                }
                let values = if count < 0 { -count } else { 1 };
                for _ in 0..values {
                    let value = random.u64(..) >> random.u32(..64);
                    column.unsigned(value);
                    expected.extend(vec![Some(value); count.max(1) as usize]);
                }
            }

            let mut runs = Runs::new(&column.0, unsigned);
            let mut expanded = Vec::new();
            while let Some(run) = runs.next_run().unwrap() {
                expanded.extend(vec![run.value; run.rows as usize]);
            }
            assert_eq!(expanded, expected, "seed {seed}");
            let mut rows = Runs::new(&column.0, unsigned);
            for value in expected {
                assert_eq!(rows.next(), Ok(value), "seed {seed}");
            }
        }
    }
}
