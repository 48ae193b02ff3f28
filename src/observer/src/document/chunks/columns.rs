//! Automerge's columnar, run-length encoding of a chunk's rows.
//!
//! ```text
//!  columns: count │ specification, bytes │ …     specification: id << 4 │ deflated << 3 │ kind
//!  runs:    n > 0: n times the value that follows │ n < 0: -n values │ 0: as many empty rows as the next number says
//!  booleans: how many false, how many true, how many false, …
//! ```

use super::ChunkError;

/// Length of a change hash in bytes.
pub(super) const HASH_BYTES: u64 = 32;
/// Maximum number of columns in one table. Automerge defines 14.
const COLUMNS_MAX: u64 = 256;

/// Splits a number of bytes off the front of `rest`.
pub(super) fn take<'a>(rest: &mut &'a [u8], bytes: u64) -> Result<&'a [u8], ChunkError> {
    usize::try_from(bytes)
        .ok()
        .and_then(|bytes| rest.split_off(..bytes))
        .ok_or(ChunkError::Framing("a field is truncated"))
}

/// Reads an unsigned LEB128 number.
pub(super) fn unsigned(rest: &mut &[u8]) -> Result<u64, ChunkError> {
    leb128::read::unsigned(rest)
        .map_err(|_| ChunkError::Framing("a number is truncated or too long"))
}

/// Reads a signed LEB128 number.
pub(super) fn signed(rest: &mut &[u8]) -> Result<i64, ChunkError> {
    leb128::read::signed(rest).map_err(|_| ChunkError::Framing("a number is truncated or too long"))
}

/// Reads a length-prefixed byte string.
pub(super) fn field<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], ChunkError> {
    let bytes = unsigned(rest)?;
    take(rest, bytes)
}

/// One column of a table, with its rows still encoded.
pub(super) struct Column<'a> {
    /// The column's identifier and kind, without the deflate bit.
    pub(super) name: u64,
    pub(super) is_deflated: bool,
    pub(super) data: &'a [u8],
}

/// Sizes and names of columns whose data follow.
pub(super) struct Layout(Vec<(u64, u64)>);

impl Layout {
    const DEFLATED: u64 = 1 << 3;

    /// Reads a table's layout. Rejects duplicate column names, of which Automerge would use the last.
    pub(super) fn take(rest: &mut &[u8]) -> Result<Self, ChunkError> {
        let count = unsigned(rest)?;
        if count > COLUMNS_MAX {
            return Err(ChunkError::Framing("a table has too many columns"));
        }
        let column = |_| Ok((unsigned(rest)?, unsigned(rest)?));
        let columns = (0..count).map(column).collect::<Result<Vec<_>, ChunkError>>()?;
        let names = columns.iter().map(|(specification, _)| specification & !Self::DEFLATED);
        if !names.is_sorted_by(|before, after| before < after) {
            return Err(ChunkError::Framing("columns are not in order"));
        }
        Ok(Self(columns))
    }

    /// Reads the data of these columns.
    pub(super) fn take_data<'a>(self, rest: &mut &'a [u8]) -> Result<Vec<Column<'a>>, ChunkError> {
        let column = |(specification, bytes)| {
            Ok(Column {
                name: specification & !Self::DEFLATED,
                is_deflated: specification & Self::DEFLATED != 0,
                data: take(rest, bytes)?,
            })
        };
        self.0.into_iter().map(column).collect()
    }
}

/// The type of a column's values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The number of rows in the following columns that belong to each row.
    Group,
    Number,
    Difference,
    Boolean,
    Text,
    /// Raw bytes whose lengths are in the preceding column.
    Bytes,
}

impl Kind {
    /// Returns the type that a column name encodes.
    pub(super) fn of(name: u64) -> Self {
        match name & 7 {
            0 => Self::Group,
            3 => Self::Difference,
            4 => Self::Boolean,
            5 => Self::Text,
            7 => Self::Bytes,
            _ => Self::Number,
        }
    }
}

/// A run of consecutive rows with the same value.
#[derive(Clone, Copy)]
pub(super) struct Run {
    pub(super) rows: u64,
    /// The number, or the text's length in bytes. `None` for null rows.
    pub(super) value: Option<u64>,
}

/// The runs of a column that holds neither booleans nor bytes.
pub(super) struct Runs<'a> {
    kind: Kind,
    data: &'a [u8],
    /// The number of literal values that follow.
    single: u64,
    /// Whether differences keep their sign, in two's complement.
    is_signed: bool,
}

impl<'a> Runs<'a> {
    pub(super) fn new(name: u64, data: &'a [u8]) -> Self {
        Self { kind: Kind::of(name), data, single: 0, is_signed: false }
    }

    /// Makes the values of a column of differences add up, with wrapping, instead of giving their sizes.
    pub(super) fn signed(self) -> Self {
        Self { is_signed: true, ..self }
    }

    fn value(&mut self) -> Result<u64, ChunkError> {
        match self.kind {
            Kind::Difference if self.is_signed => signed(&mut self.data).map(i64::cast_unsigned),
            Kind::Difference => signed(&mut self.data).map(i64::unsigned_abs),
            Kind::Text => field(&mut self.data).map(|text| text.len() as u64),
            _ => unsigned(&mut self.data),
        }
    }

    fn run(&mut self) -> Result<Run, ChunkError> {
        if self.single == 0 {
            match signed(&mut self.data)? {
                0 => return Ok(Run { rows: unsigned(&mut self.data)?, value: None }),
                rows @ 1.. => {
                    return Ok(Run { rows: rows.unsigned_abs(), value: Some(self.value()?) });
                }
                rows => self.single = rows.unsigned_abs(),
            }
        }
        self.single -= 1;
        Ok(Run { rows: 1, value: Some(self.value()?) })
    }
}

impl Iterator for Runs<'_> {
    type Item = Result<Run, ChunkError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.data.is_empty() && self.single == 0 {
            return None;
        }
        let run = self.run();
        if run.is_err() {
            self.data = &[];
            self.single = 0;
        }
        Some(run)
    }
}
