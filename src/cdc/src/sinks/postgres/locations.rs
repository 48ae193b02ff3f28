//! The columns of `events` and `documents` that say where a document was. The views `tracks` and `locations` read them.
//!
//! They are written in the same statement as the content, so whatever protects or removes that covers them too.

use peat_gateway_api_types::GeoPosition;
use peat_gateway_documents::query::device_id;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::SinkFilter;
use serde::Serialize;
use tokio_postgres::Row;

use super::sql::{Sql, column};
use super::tables::Added;
use super::text::Charset;
use crate::sinks::{Failure, Location};

/// The columns with their types, as the catalog spells them.
pub(super) const COLUMNS: Added = &[
    ("device_id", "text"),
    ("latitude", "double precision"),
    ("longitude", "double precision"),
    ("device_time", "timestamp with time zone"),
];
/// The columns that come from a document's content.
pub(super) const CONTENT_COLUMNS: [&str; 3] = ["latitude", "longitude", "device_time"];
/// The expressions that [`read`] expects.
pub(super) const SELECTION: &str =
    ", device_id, latitude, longitude, round(date_part('epoch', device_time) * 1000)";

/// Returns the next page of rows without a location. Other sinks may write many that this one's filter excludes.
const UNLOCATED: &str = "
    SELECT app_id::text, document_id::text FROM {schema}.documents d
    WHERE org_id = $1 AND (app_id, document_id) > ($2, $3) AND device_id IS NULL AND NOT deleted AND content_sequence >= 0
    ORDER BY d.app_id, d.document_id LIMIT 10000";

/// What a sink does with the columns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    /// The tables lack them, or the sink may not write them.
    Unavailable,
    /// The sink doesn't write locations, so it empties those that would describe earlier content.
    Cleared,
    Written,
}

/// The values of the columns.
#[derive(Clone, Serialize)]
pub(super) struct Fields {
    pub(super) device_id: String,
    pub(super) latitude: Option<f64>,
    pub(super) longitude: Option<f64>,
    pub(super) located_ms: Option<u64>,
}

impl Fields {
    /// `key` is the document's key as it is stored. `device_id` is never null in a row that has been located.
    pub(super) fn new(key: &str, location: Location) -> Self {
        Self {
            device_id: device_id(key).to_owned(),
            latitude: location.position.map(|position| position.latitude),
            longitude: location.position.map(|position| position.longitude),
            located_ms: location.device_time_ms,
        }
    }
}

/// Reads the [`SELECTION`] that begins at the column `first`. Returns `None` for values that no document has.
pub(super) fn read(row: &Row, first: usize, key: &str) -> Result<Option<Location>, Failure> {
    if column::<Option<&str>>(row, first)? != Some(device_id(key)) {
        return Ok(None);
    }
    let position = match (column(row, first + 1)?, column(row, first + 2)?) {
        (Some(latitude), Some(longitude)) => {
            let mut position = GeoPosition::default();
            position.latitude = latitude;
            position.longitude = longitude;
            Some(position)
        }
        (None, None) => None,
        _ => return Ok(None),
    };
    let time: Option<f64> = column(row, first + 3)?;
    Ok(Some(Location { position, device_time_ms: time.map(|ms| ms as u64) }))
}

/// Returns a warning if the sink's documents have rows from before it wrote locations.
pub(super) async fn unlocated_warning(
    sql: &Sql,
    org: &OrgId,
    filter: &SinkFilter,
    charset: &Charset,
) -> Result<Option<String>, Failure> {
    let mut after = [String::new(), String::new()];
    loop {
        let parameters = [org.as_str(), &after[0], &after[1]];
        let page = sql.read("check the tables", UNLOCATED, &parameters).await?;
        let Some(last) = page.last() else { return Ok(None) };
        after = [column(last, 0)?, column(last, 1)?];
        for row in &page {
            let app = AppId::from_trusted(column::<&str>(row, 0)?);
            let key = DocumentKey::from_trusted(charset.original_key(column(row, 1)?));
            if filter.has_formation(&app) && filter.has_document(&key) {
                return Ok(Some(format!(
                    "older rows of {schema}.documents lack their location, so {schema}.locations misses them; run `sink \
                     verify --repair`",
                    schema = sql.schema
                )));
            }
        }
    }
}
