//! Reads the rows of consecutive documents with one range scan, because a seek costs more than decoding a small document.

use std::cell::RefCell;
use std::rc::Rc;

use peat_gateway_state::record::Document;
use peat_gateway_state::{ReadError, Reader, Space};

/// The spaces that hold the content of a small document.
const SPACES: [Space; 3] = [Space::Document, Space::DocumentBase, Space::DocumentChange];
/// Minimum number of rows per scan. The number doubles for as long as at least a quarter of them are used.
const WINDOW_ROWS_MIN: usize = 4;
/// Maximum number of rows per scan.
const WINDOW_ROWS_MAX: usize = 512;
/// Size of the rows at which a scan ends early.
const WINDOW_BYTES_MAX: usize = 256 << 10;

type Row = (Vec<u8>, Vec<u8>);

/// A reader that expects ascending keys. It returns the same as the view that it wraps, in any order of reads.
pub struct ReadAhead<'r> {
    view: &'r dyn Reader,
    /// The key at which all scans end.
    end: Vec<u8>,
    windows: [RefCell<Window>; SPACES.len()],
}

/// All rows of a range.
#[derive(Default)]
struct Window {
    start: Vec<u8>,
    end: Vec<u8>,
    /// Shared, because a visitor may read again.
    rows: Rc<[Row]>,
    used_rows: usize,
}

impl<'r> ReadAhead<'r> {
    /// Wraps a view, and reads no further ahead than the key `end`.
    pub fn new(view: &'r dyn Reader, end: Vec<u8>) -> Self {
        Self { view, end, windows: Default::default() }
    }

    /// Returns the reader for a document's content. One with a checkpoint has too many rows to read ahead.
    pub fn for_document(&self, head: &Document) -> &dyn Reader {
        if head.checkpoint.is_none() { self } else { self.view }
    }

    /// Visits the rows of a range, and returns `false` instead if they don't fit into a window.
    fn visit(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        visit: impl FnOnce(&[Row]),
    ) -> Result<bool, ReadError> {
        let Some(at) = SPACES.iter().position(|one| *one == space) else { return Ok(false) };
        let mut window = self.windows[at].borrow_mut();
        if !window.covers(start, end) {
            *window = self.read(space, start, window.next_rows())?;
        }
        if !window.covers(start, end) {
            return Ok(false);
        }
        let rows = Rc::clone(&window.rows);
        let [first, last] =
            [start, end.max(start)].map(|bound| rows.partition_point(|(key, _)| **key < *bound));
        window.used_rows += last - first;
        drop(window);
        visit(&rows[first..last]);
        Ok(true)
    }

    fn read(&self, space: Space, start: &[u8], rows_max: usize) -> Result<Window, ReadError> {
        let mut rows = Vec::new();
        let mut bytes = 0;
        let mut end = self.end.clone();
        self.view.scan(space, start, &self.end, false, &mut |key, value| {
            bytes += key.len() + value.len();
            let fits = rows.len() < rows_max && bytes <= WINDOW_BYTES_MAX;
            if fits {
                rows.push((key.to_vec(), value.to_vec()))
            } else {
                end = key.to_vec();
            }
            fits
        })?;
        Ok(Window { start: start.to_vec(), end, rows: rows.into(), used_rows: 0 })
    }
}

impl Window {
    fn covers(&self, start: &[u8], end: &[u8]) -> bool {
        *self.start <= *start && *end <= *self.end
    }

    fn next_rows(&self) -> usize {
        let is_sequential = 4 * self.used_rows >= self.rows.len();
        if is_sequential {
            (2 * self.rows.len()).clamp(WINDOW_ROWS_MIN, WINDOW_ROWS_MAX)
        } else {
            WINDOW_ROWS_MIN
        }
    }
}

impl Reader for ReadAhead<'_> {
    fn look(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        let next = [key, &[0]].concat();
        let mut exists = false;
        let find = |rows: &[Row]| exists = rows.first().map(|(_, value)| see(value)).is_some();
        if self.visit(space, key, &next, find)? {
            Ok(exists)
        } else {
            self.view.look(space, key, see)
        }
    }

    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError> {
        let visit_all = |rows: &[Row]| _ = rows.iter().all(|(key, value)| visit(key, value));
        if !reverse && self.visit(space, start, end, visit_all)? {
            Ok(())
        } else {
            self.view.scan(space, start, end, reverse, visit)
        }
    }
}
