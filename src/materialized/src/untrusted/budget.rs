//! Bounds the decoded size of a message before Automerge decodes it.
//!
//! Chunks are both deflated and run-length encoded. A hundred bytes can therefore describe more
//! operations than there is memory or time for, and Automerge sets no limit.

use flate2::bufread::DeflateDecoder;

use super::UNKNOWN_TYPE;
use super::body::{ChangeBody, actors, columns, skip_hashes};
use crate::columns::{Column, ColumnType, Layout, Runs};
use crate::encoding::{field, inflate, signed, unsigned};
use crate::error::DecodeError;
use crate::framing::ChunkType;

/// Maximum size of one message's chunks after inflating them and expanding all strings. Exceeding this or
/// either of the next two limits puts the document on hold and raises an alarm.
const MESSAGE_BYTES_MAX: u64 = 256 << 20;
/// Maximum number of operations in one chunk. Automerge uses a few hundred bytes of memory for each.
const CHUNK_ROWS_MAX: u64 = 2 << 20;
/// Maximum number of operations in one message. Automerge processes a few million per second.
const MESSAGE_ROWS_MAX: u64 = 16 << 20;
/// Maximum number of changes in one document or bundle. Automerge uses a few kilobytes of memory for each.
const CHUNK_CHANGES_MAX: u64 = 256 << 10;
/// Automerge keeps one clock, of four bytes per actor, for this many changes.
const CHANGES_PER_CLOCK: u64 = 16;

const TOO_MANY_BYTES: DecodeError = DecodeError::TooLarge("more bytes than allowed per message");

/// The remaining decoding budget of one message.
pub(super) struct DecodeBudget {
    bytes: u64,
    rows: u64,
}

impl Default for DecodeBudget {
    fn default() -> Self {
        Self { bytes: MESSAGE_BYTES_MAX, rows: MESSAGE_ROWS_MAX }
    }
}

impl DecodeBudget {
    /// Returns a budget for a number of changes and operations, of up to 64 bytes each on average.
    pub(super) fn of_rows(rows: u64) -> Self {
        Self { bytes: rows * 64, rows }
    }

    /// Charges a chunk's decoded size to the budget. The `body` of a compressed change must already be
    /// inflated.
    ///
    /// # Errors
    /// The chunk exceeds the budget or is malformed.
    pub(super) fn charge_chunk(&mut self, kind: ChunkType, body: &[u8]) -> Result<(), DecodeError> {
        let rest = &mut &*body;
        match kind {
            ChunkType::Change | ChunkType::CompressedChange => {
                self.table(ChangeBody::read(body)?.columns, CHUNK_ROWS_MAX).map(drop)
            }
            ChunkType::Document => {
                let actors = actors(rest)?.len();
                skip_hashes(rest)?; // heads
                let changes = Layout::read(rest)?;
                let operations = Layout::read(rest)?;
                self.changes(columns(changes, rest)?, actors)?;
                self.table(columns(operations, rest)?, CHUNK_ROWS_MAX).map(drop)
            }
            ChunkType::Bundle => {
                skip_hashes(rest)?; // dependencies
                let actors = actors(rest)?.len();
                let changes = columns(Layout::read(rest)?, rest)?;
                self.changes(changes, actors)?;
                let operations = columns(Layout::read(rest)?, rest)?;
                self.table(operations, CHUNK_ROWS_MAX).map(drop)
            }
            ChunkType::Unknown => Err(UNKNOWN_TYPE),
        }
    }

    /// Charges a table of changes to the budget.
    fn changes(&mut self, columns: Vec<Column<'_>>, actors: usize) -> Result<(), DecodeError> {
        let changes = self.table(columns, CHUNK_CHANGES_MAX)?;
        self.take_bytes((changes / CHANGES_PER_CLOCK).saturating_mul(actors as u64 * 4))
    }

    /// Inflates data and charges the resulting bytes to the budget.
    pub(super) fn inflate(&mut self, deflated: &[u8]) -> Result<Vec<u8>, DecodeError> {
        inflate(DeflateDecoder::new(deflated), &mut self.bytes).map_err(|error| match error {
            DecodeError::TooLarge(_) => TOO_MANY_BYTES,
            _ => DecodeError::Malformed("failed to inflate compressed data"),
        })
    }

    /// Returns the number of rows in a table.
    fn table(&mut self, columns: Vec<Column<'_>>, rows_max: u64) -> Result<u64, DecodeError> {
        let mut rows = 0;
        for Column { name, is_deflated, data } in columns {
            let column_rows = if is_deflated {
                let inflated = self.inflate(data)?;
                self.column(name, &inflated)?
            } else {
                self.column(name, data)?
            };
            rows = rows.max(column_rows);
        }
        if rows > rows_max {
            return Err(DecodeError::TooLarge("more operations or changes than allowed per chunk"));
        }
        self.rows = self
            .rows
            .checked_sub(rows)
            .ok_or(DecodeError::TooLarge("more operations than allowed per message"))?;
        Ok(rows)
    }

    /// Returns the number of rows in a column or, if larger, the number that it implies for its group.
    fn column(&mut self, name: u64, mut data: &[u8]) -> Result<u64, DecodeError> {
        let kind = ColumnType::of(name);
        let mut rows = 0_u64;
        let mut runs = match kind {
            ColumnType::Bytes => return Ok(0),
            ColumnType::Boolean => {
                while !data.is_empty() {
                    rows = rows.saturating_add(unsigned(&mut data)?);
                }
                return Ok(rows);
            }
            ColumnType::Group | ColumnType::Number => Runs::new(data, unsigned),
            ColumnType::Delta => Runs::new(data, |rest| signed(rest).map(i64::unsigned_abs)),
            ColumnType::Text => Runs::new(data, |rest| field(rest).map(|text| text.len() as u64)),
        };
        let mut grouped = 0_u64;
        while let Some(run) = runs.next_run()? {
            rows = rows.saturating_add(run.rows);
            let product = run.rows.saturating_mul(run.value.unwrap_or(0));
            match kind {
                ColumnType::Group => grouped = grouped.saturating_add(product),
                ColumnType::Text => self.take_bytes(product)?,
                _ => {}
            }
        }
        Ok(rows.max(grouped))
    }

    fn take_bytes(&mut self, bytes: u64) -> Result<(), DecodeError> {
        self.bytes = self.bytes.checked_sub(bytes).ok_or(TOO_MANY_BYTES)?;
        Ok(())
    }
}
