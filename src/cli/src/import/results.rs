//! The results file, which holds each device's credential and lets a later run resume.

use std::collections::HashMap;
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use peat_gateway_api_types::audit::export::escape_formulas;
use peat_gateway_host::private_file;
use zeroize::Zeroizing;

use super::table::{self, ColumnNames};
use crate::credential_files::unusable;
use crate::{Exit, Failure};

/// Maximum size of a results file that a run resumes from. A larger file is rejected.
const FILE_BYTES_MAX: u64 = 64 << 20;
/// The status of a device whose credential may have been created without being saved.
pub(super) const PENDING: &str = "pending";

const HEADER: [&str; 10] = [
    "name",
    "status",
    "join",
    "token",
    "token_id",
    "certificate",
    "expires",
    "organization",
    "formation",
    "detail",
];
/// The columns of [`HEADER`] as the reader names them.
const COLUMNS: &[ColumnNames] = &[
    &["name"],
    &["status"],
    &["join"],
    &["token"],
    &["tokenid"],
    &["certificate"],
    &["expires"],
    &["organization"],
    &["formation"],
    &["detail"],
];

/// One device's row. It has no `Debug`, because it holds secrets.
#[derive(Default)]
pub(super) struct Entry {
    name: String,
    pub(super) status: String,
    pub(super) detail: String,
    pub(super) credential: Credential,
}

/// A token or a certificate. The fields of the other kind are empty.
#[derive(Default)]
pub(super) struct Credential {
    pub(super) join: Zeroizing<String>,
    pub(super) token: Zeroizing<String>,
    pub(super) token_id: String,
    pub(super) certificate: String,
    pub(super) expires: String,
}

/// The content of the results file. Rows are never removed, because a token's secret exists nowhere else.
pub(super) struct Results {
    path: Option<PathBuf>,
    org: String,
    formation: String,
    entries: Vec<Entry>,
    /// The position of each entry, by [`position_key`].
    positions: HashMap<String, usize>,
}

impl Results {
    /// Reads the results of earlier runs, if there are any.
    ///
    /// # Errors
    /// The file exists, but isn't a results file of this formation, and so must not be overwritten.
    pub(super) fn open(path: Option<&Path>, org: &str, formation: &str) -> Result<Self, Failure> {
        let mut results = Self {
            path: path.map(Path::to_owned),
            org: org.to_owned(),
            formation: formation.to_owned(),
            entries: Vec::new(),
            positions: HashMap::new(),
        };
        let Some(path) = path else { return Ok(results) };
        let foreign = |why: &str| unusable(path, format!("{why}; pass another file to --results"));
        // Check before opening, which would block on a pipe. Saving would also replace a device such as /dev/null.
        match std::fs::symlink_metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound && path != Path::new("-") => {
                return Ok(results);
            }
            Ok(metadata) if metadata.is_file() && metadata.len() == 0 => return Ok(results),
            Ok(metadata) if metadata.is_file() => {}
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(unusable(path, error)),
            _ => return Err(foreign("it is not a regular file")),
        }
        let file = File::open(path).map_err(|error| unusable(path, error))?;
        let table = table::read(file, FILE_BYTES_MAX, COLUMNS)
            .map_err(|why| foreign(&format!("it is not a results file ({why})")))?;
        let is_ours = |row: &table::Row| {
            !row.is_too_long
                && (row.cell("organization"), row.cell("formation")) == (org, formation)
        };
        if table.rows.is_empty() || !table.ignored.is_empty() || !table.rows.iter().all(is_ours) {
            return Err(foreign(&format!("it is not a results file for {org}/{formation}")));
        }
        for row in &table.rows {
            let cell = |column| row.cell(column).to_owned();
            results.positions.insert(position_key(row.cell("name")), results.entries.len());
            results.entries.push(Entry {
                name: cell("name"),
                status: cell("status"),
                detail: cell("detail"),
                credential: Credential {
                    join: cell("join").into(),
                    token: cell("token").into(),
                    token_id: cell("tokenid"),
                    certificate: cell("certificate"),
                    expires: cell("expires"),
                },
            });
        }
        Ok(results)
    }

    /// Returns a device's row, if it has one.
    pub(super) fn get(&self, name: &str) -> Option<&Entry> {
        self.positions.get(&position_key(name)).map(|position| &self.entries[*position])
    }

    /// Returns a device's row, and adds it if it is missing.
    pub(super) fn entry(&mut self, name: &str) -> &mut Entry {
        let position = *self.positions.entry(position_key(name)).or_insert(self.entries.len());
        if position == self.entries.len() {
            self.entries.push(Entry { name: name.to_owned(), ..Entry::default() });
        }
        &mut self.entries[position]
    }

    /// Replaces the file atomically with one that only its owner can read.
    ///
    /// # Errors
    /// The file can't be written.
    pub(super) fn save(&self) -> Result<(), Failure> {
        let Some(path) = &self.path else { return Ok(()) };
        self.render().and_then(|bytes| private_file::replace(path, &bytes)).map_err(|error| {
            Failure::new(Exit::Failed, format!("could not write {}: {error}", path.display()))
        })
    }

    fn render(&self) -> std::io::Result<Zeroizing<Vec<u8>>> {
        let mut bytes = Zeroizing::new(Vec::new());
        let mut table = csv::Writer::from_writer(&mut *bytes);
        table.write_record(HEADER)?;
        for Entry { name, status, detail, credential } in &self.entries {
            let Credential { join, token, token_id, certificate, expires } = credential;
            let org = &self.org;
            let formation = &self.formation;
            let cells: [&str; HEADER.len()] =
                [name, status, join, token, token_id, certificate, expires, org, formation, detail];
            table.write_record(cells.map(escape_formulas))?;
        }
        table.flush()?;
        drop(table);
        // Excel needs the mark to detect UTF-8, but scripts trip over it, so it is written only if it matters.
        if !bytes.is_ascii() {
            bytes.splice(..0, *b"\xef\xbb\xbf");
        }
        Ok(bytes)
    }
}

/// Returns the same text for a name and for each way in which a file spells it. Release 0.1.1 also escaped numbers.
fn position_key(name: &str) -> String {
    if name.starts_with(['-', '+']) {
        escape_formulas(&format!("'{name}"))
    } else {
        escape_formulas(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_that_is_a_number_is_written_plainly_and_found_in_a_file_of_either_release() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("results.csv");
        let open = || Results::open(Some(&path), "acme", "field").unwrap();
        let mut results = open();
        results.entry("-5").status = PENDING.to_owned();
        results.save().unwrap();
        assert!(open().get("-5").is_some());

        let current = std::fs::read_to_string(&path).unwrap();
        assert!(current.contains("\n-5,"), "{current}");
        std::fs::write(&path, current.replace("\n-5,", "\n'-5,")).unwrap();
        assert!(open().get("-5").is_some());
    }
}
