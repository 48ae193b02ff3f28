//! Writes documents as a file: all matches of a finished scan in parts, or the versions of one document.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant, UNIX_EPOCH};

use peat_gateway_api_types::audit::export::{BANNER_FIELD, escape_formulas, text_cell};
use peat_gateway_api_types::{GeoPosition, ObservedVersion};
use serde_json::json;
use serde_json::value::to_raw_value;

use super::fields::{self, COLUMNS_MAX};
use super::scan::add_columns;
use super::{Extent, Fields, InvalidQuery, Query, Scan, Source, invalid};
use crate::Error;

/// Maximum number of documents per export, whose keys are held in memory.
const DOCUMENTS_MAX: usize = 250_000;
/// Maximum number of documents per part.
const PART_DOCUMENTS_MAX: usize = 2000;
/// The columns and properties that describe a document, besides its own fields.
const METADATA: &[&str] = &["doc_id", "last_modified"];
/// The same in a file with a collection that has a time field.
const TIMED_METADATA: &[&str] = &["doc_id", "last_modified", "device_time", "device_time_fallback"];
/// The CSV column with the document's position, which GDAL recognizes as the geometry.
const POSITION_COLUMN: &str = "WKT";
/// The columns that GDAL adds in a GeoPackage or a database. A conversion fails if a field has such a name, in any case.
const GDAL_COLUMNS: [&str; 4] = ["fid", "geom", "ogc_fid", "wkb_geometry"];
/// Without this at its start, Excel misreads a CSV file whose text isn't ASCII.
pub(super) const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The file format of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    /// One JSON object per line.
    Ndjson,
    /// RFC 4180, for spreadsheets.
    Csv,
    /// An RFC 7946 feature collection.
    Geojson,
}

impl Format {
    /// Parses a format's name, which is also its file extension.
    ///
    /// # Errors
    /// There is no such format.
    pub fn parse(name: Option<&str>) -> Result<Self, InvalidQuery> {
        match name.unwrap_or("ndjson").trim().to_ascii_lowercase().as_str() {
            "ndjson" | "jsonl" => Ok(Self::Ndjson),
            "csv" => Ok(Self::Csv),
            "geojson" => Ok(Self::Geojson),
            _ => Err(invalid("format", "must be 'ndjson', 'csv' or 'geojson'")),
        }
    }

    /// Returns the media type and the file extension.
    pub fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Ndjson => ("application/x-ndjson", "ndjson"),
            Self::Csv => ("text/csv; charset=utf-8", "csv"),
            Self::Geojson => ("application/geo+json", "geojson"),
        }
    }

    /// Starts the scan that an export in this format needs.
    ///
    /// # Errors
    /// As for [`Scan::new`].
    pub fn scan(self, query: Query) -> Result<Scan, InvalidQuery> {
        let needs_columns = self == Self::Csv && query.fields.0.is_empty();
        Scan::new(
            query,
            if needs_columns { Extent::Columns } else { Extent::Total },
            DOCUMENTS_MAX,
            None,
        )
    }
}

/// An export in progress.
pub struct Export {
    scan: Scan,
    file: File,
}

/// A file that is written in parts.
struct File {
    format: Format,
    metadata: &'static [&'static str],
    columns: Vec<String>,
    banner: Option<String>,
    /// Whether a CSV file has [`POSITION_COLUMN`].
    has_position: bool,
    has_begun: bool,
    rows_written: usize,
}

impl Export {
    /// Starts to export a scan that is done.
    ///
    /// # Errors
    /// There are too many matches, or too many columns.
    pub fn new(mut scan: Scan, format: Format) -> Result<Self, InvalidQuery> {
        if scan.found.len() > scan.limit {
            let problem = format!(
                "must select at most {} documents for one export, not {}",
                scan.limit,
                scan.total()
            );
            return Err(invalid("filter", problem));
        }
        let found = std::mem::take(&mut scan.columns);
        let file = File::new(format, &scan.query.fields, found, scan.has_device_time)?;
        let file = File { has_position: scan.has_position, ..file };
        Ok(Self { scan, file })
    }

    /// Adds the classification banner's text: as the last column of CSV, or as a foreign member of GeoJSON.
    pub fn mark(&mut self, banner: String) {
        self.file.banner = Some(banner);
    }

    /// Returns the scan, for its totals.
    pub fn scan(&self) -> &Scan {
        &self.scan
    }

    /// Whether the last part has been returned.
    pub fn is_done(&self) -> bool {
        self.file.has_begun && self.scan.found.is_empty()
    }

    /// Returns the next part, which is cut short at the deadline.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn next_part(
        &mut self,
        source: &mut Source<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let rows = self.scan.take(source, PART_DOCUMENTS_MAX, deadline)?;
        self.file.part(&rows, self.scan.found.is_empty()).map_err(Error::internal)
    }
}

/// Returns a file with versions of one document, such as a unit's track. The inner error is that of the writer.
///
/// # Errors
/// There are too many columns.
pub fn versions_file(
    versions: &[ObservedVersion],
    format: Format,
    fields: &Fields,
    banner: Option<String>,
) -> Result<io::Result<Vec<u8>>, InvalidQuery> {
    let mut found = BTreeSet::new();
    if format == Format::Csv && fields.0.is_empty() {
        let contents =
            versions.iter().filter_map(|one| serde_json::from_str(one.content.get()).ok());
        // A deletion has no content.
        for content in contents.filter(|content: &serde_json::Value| !content.is_null()) {
            add_columns(&mut found, None, &content);
        }
    }
    let has_device_time = versions.iter().any(|one| one.device_time.is_some());
    let file = File::new(format, fields, found, has_device_time)?;
    let has_position = fields.0.is_empty() && versions.iter().any(|one| one.position.is_some());
    let mut file = File { banner, has_position, ..file };
    Ok(file.part(versions, true))
}

impl File {
    /// Starts a file whose columns are the chosen fields, or else those that were found in the documents.
    fn new(
        format: Format,
        chosen: &Fields,
        found: BTreeSet<String>,
        has_device_time: bool,
    ) -> Result<Self, InvalidQuery> {
        if found.len() > COLUMNS_MAX {
            let problem = format!(
                "is required, because the documents have more than {COLUMNS_MAX} different fields"
            );
            return Err(invalid("fields", problem));
        }
        Ok(Self {
            format,
            metadata: if has_device_time { TIMED_METADATA } else { METADATA },
            columns: chosen.0.iter().cloned().chain(found).collect(),
            banner: None,
            has_position: false,
            has_begun: false,
            rows_written: 0,
        })
    }

    fn part(&mut self, rows: &[ObservedVersion], is_last: bool) -> io::Result<Vec<u8>> {
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        let mut part = Vec::new();
        match self.format {
            Format::Ndjson => rows.iter().try_for_each(|row| write_line(&mut part, row))?,
            Format::Csv => self.write_csv(&mut part, rows, is_first)?,
            Format::Geojson => self.write_geojson(&mut part, rows, is_first)?,
        }
        if is_last && self.format == Format::Geojson {
            part.extend(b"\n]}\n");
        }
        self.rows_written += rows.len();
        Ok(part)
    }

    /// Returns a row's value for each name in `metadata`.
    fn metadata_of(&self, row: &ObservedVersion) -> impl Iterator<Item = Option<String>> {
        let device_time = row.device_time.as_ref();
        let values = [
            Some(row.doc_id.clone()),
            Some(time(row.last_modified)),
            device_time.map(|one| time(one.unix_ms)),
            device_time.and_then(|one| one.fallback.clone()),
        ];
        values.into_iter().take(self.metadata.len())
    }

    /// Whether a document's own field needs another name.
    fn is_reserved(&self, name: &str) -> bool {
        self.metadata.contains(&name)
            || GDAL_COLUMNS.iter().any(|column| column.eq_ignore_ascii_case(name))
    }

    fn write_csv(
        &self,
        part: &mut Vec<u8>,
        rows: &[ObservedVersion],
        is_first: bool,
    ) -> io::Result<()> {
        if is_first {
            part.extend(BYTE_ORDER_MARK);
        }
        let mut table = csv_writer(part);
        if is_first {
            let is_taken = |name: &str| self.columns.iter().any(|column| column == name);
            let banner = self.banner.as_ref().map(|_| BANNER_FIELD);
            let name = |path: &String| {
                // GDAL would take the geometry from such a column instead.
                let lowercase = path.to_lowercase();
                let is_geometry = lowercase == "wkt" || lowercase.starts_with("_wkt");
                let is_reserved = self.is_reserved(path)
                    || banner == Some(path)
                    || (self.has_position && is_geometry);
                escape_formulas(&if is_reserved { prefixed(path, is_taken) } else { path.clone() })
            };
            let last = self.has_position.then_some(POSITION_COLUMN).into_iter().chain(banner);
            let names = self.columns.iter().map(name).chain(last.map(str::to_owned));
            table.write_record(self.metadata.iter().copied().map(str::to_owned).chain(names))?;
        }
        for row in rows {
            let members = fields::members(&row.content);
            let point = |at: GeoPosition| format!("POINT ({} {})", at.longitude, at.latitude);
            let cells = self
                .columns
                .iter()
                .map(|path| fields::at(&members, path).map(cell).unwrap_or_default())
                .chain(self.has_position.then(|| row.position.map(point).unwrap_or_default()))
                .chain(self.banner.as_deref().map(text_cell));
            let metadata = self.metadata_of(row).map(|text| text_cell(&text.unwrap_or_default()));
            table.write_record(metadata.chain(cells))?;
        }
        table.flush()
    }

    fn write_geojson(
        &self,
        part: &mut Vec<u8>,
        rows: &[ObservedVersion],
        is_first: bool,
    ) -> io::Result<()> {
        if is_first {
            part.extend(b"{\"type\":\"FeatureCollection\",");
            if let Some(banner) = &self.banner {
                part.extend(format!("\"{BANNER_FIELD}\":{},", json!(banner)).bytes());
            }
            part.extend(b"\"features\":[");
        }
        // Without a numeric ID, GDAL would use a document's own `id`, which need not be unique.
        for (id, row) in (self.rows_written + 1..).zip(rows) {
            let point = row
                .position
                .map(|at| json!({"type": "Point", "coordinates": [at.longitude, at.latitude]}));
            let metadata = self.metadata_of(row).map(|value| to_raw_value(&value));
            let metadata = metadata.collect::<Result<Vec<_>, _>>()?;
            let mut properties = fields::members(&row.content);
            let reserved =
                Vec::from_iter(properties.extract_if(.., |name, _| self.is_reserved(name)));
            for (name, value) in reserved {
                properties.insert(prefixed(&name, |name| properties.contains_key(name)), value);
            }
            for (&name, value) in self.metadata.iter().zip(&metadata) {
                properties.insert(name.to_owned(), value);
            }
            let separator = if id == 1 { "" } else { "," };
            let geometry = json!(point);
            let head =
                format!(r#"{{"type":"Feature","id":{id},"geometry":{geometry},"properties":"#);
            part.extend(
                [separator, "\n", &head, &serde_json::to_string(&properties)?, "}"]
                    .concat()
                    .bytes(),
            );
        }
        Ok(())
    }
}

pub(super) fn csv_writer(file: &mut Vec<u8>) -> csv::Writer<&mut Vec<u8>> {
    csv::WriterBuilder::new().terminator(csv::Terminator::CRLF).from_writer(file)
}

fn write_line(part: &mut Vec<u8>, row: &ObservedVersion) -> io::Result<()> {
    // A device's own JSON may be indented. A line break is never inside a JSON string.
    part.extend(serde_json::to_vec(row)?.into_iter().filter(|byte| !b"\r\n".contains(byte)));
    part.push(b'\n');
    Ok(())
}

/// Returns an unused name for a document's own field whose name is reserved.
fn prefixed(path: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut name = format!("content.{path}");
    while is_taken(&name) {
        name.insert_str(0, "content.");
    }
    name
}

/// Converts JSON to a cell. A number stays a number, even if it is negative, and no text becomes a formula.
fn cell(json: String) -> String {
    match json.as_bytes().first() {
        Some(b'"') => text_cell(&serde_json::from_str::<String>(&json).unwrap_or(json)),
        Some(b'[' | b'{') => escape_formulas(&json),
        Some(b'n') => String::new(),
        _ => json,
    }
}

pub(super) fn time(unix_ms: u64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(unix_ms)).to_string()
}
