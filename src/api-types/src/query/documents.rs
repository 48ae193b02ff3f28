//! Query parameters for listing and reading a formation's documents.

use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

/// Selects the documents to list or count.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DocumentFilterQuery {
    /// Only this collection: the part of the key before the first `:`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collection: Option<String>,
    /// Only documents whose key starts with this text. With `collection`, the prefix applies to the ID
    /// after the `:`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// `true` selects only diverged documents, `false` only the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverged: Option<bool>,
}

/// The sort order of a document listing.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DocumentOrderQuery {
    /// The sort order: `key` (the default), or `newest` for the most recently changed document first.
    #[param(value_type = Option<String>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<DocumentOrder>,
}

/// A sort order for documents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DocumentOrder {
    /// Ascending by key.
    #[default]
    Key,
    /// The most recently changed document first.
    Newest,
}

/// Options for reading one document.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DocumentQuery {
    /// The form of the content. `said`, the default, is the document's JSON. `stored` is the
    /// document as the mesh stores it: peat-protocol's document API, for example, keeps the JSON as
    /// bytes in the field `data`, shown in base64.
    #[param(value_type = Option<String>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub form: Option<DocumentForm>,
    /// Returns the document as of these changes: a comma-separated list of change hashes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heads: Option<String>,
    /// Also lists each field with its type, its last change, and values that were written concurrently.
    #[param(default = false)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fields: Option<bool>,
}

/// Options for reading a document's encoded content as JSON. They apply to `content` and `versions`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct DocumentDecodingQuery {
    /// Decodes an attachment record, or the payload of a message of peat-node's NATS bridge.
    #[param(default = false)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decode: Option<bool>,
    /// Decrypts an `ENC:v1:` value with the formation's application key. Requires `formation:export-credentials`.
    #[param(default = false)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decrypt: Option<bool>,
}

/// The representation of a document's content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DocumentForm {
    /// The document's JSON.
    #[default]
    Said,
    /// The document as the mesh stores it.
    Stored,
}

/// Selects a page of a document's changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DocumentChangesQuery {
    /// Only changes with a number less than this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<usize>,
    /// The page size: 1 to 1000 changes. A page of large changes may contain fewer; follow its `Link`
    /// header for the rest.
    #[param(default = 100, minimum = 1, maximum = 1000)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
}

/// Selects documents by their content.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ContentQuery {
    /// Only this collection: the part of the key before the first `:`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collection: Option<String>,
    /// Only keys that start with this text. With `collection`, it applies to the ID after the `:`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// A condition such as `battery < 20 and status = "active"`, or in the syntax of SCIM filters. Besides the dotted
    /// paths of the content, it can use `@key`, `@collection`, `@id`, `@modified`, `@device_time` and `@sender`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Only documents whose key names a device that matches this selector, such as `team = "north"`. Requires
    /// `certificate:read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Only documents whose key or values contain each of these words, ignoring case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub q: Option<String>,
    /// Only documents with a position in this box: `west,south,east,north` in degrees.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bbox: Option<String>,
    /// The comma-separated dotted paths to return instead of the whole content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fields: Option<String>,
    /// The comma-separated fields to sort by, each with a leading `-` for descending order. Documents that lack one come
    /// last. Default: the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sort: Option<String>,
}

/// Passes a document's key outside the path.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct DocumentKeyQuery {
    /// The document's key, if the path has `-` in its place. Proxies decode and normalize paths, which changes a key with a
    /// `/` into another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub document_id: Option<String>,
}

impl DocumentKeyQuery {
    /// What the path has in place of the key.
    pub const PLACEHOLDER: &str = "-";
}

/// Options of an erasure.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ErasureQuery {
    /// Accepts a key of which the gateway has no trace, so that a copy on a device is never published. A cluster that was
    /// restored in the last 90 days always does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unknown: Option<bool>,
}

/// Selects a time in the past.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct AsOfQuery {
    /// Reads the documents as of this Unix time in ms. For a latest-only document, the collection's policy must keep
    /// versions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<u64>,
    /// Whose time `at` is: `device` (the default) if the collection has a time field, or `gateway` for what the gateway
    /// had then.
    #[param(value_type = Option<String>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock: Option<Clock>,
}

impl AsOfQuery {
    /// Selects a Unix time in ms, or the present.
    pub fn new(at: Option<u64>, clock: Option<Clock>) -> Self {
        Self { at, clock }
    }
}

/// Which of a version's two times a read goes by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Clock {
    /// When the device wrote it. In a collection without a time field, this is the same as `Gateway`.
    #[default]
    Device,
    /// When the gateway observed it.
    Gateway,
}

/// Whether a document listing needs the documents' content.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct KeyCountQuery {
    /// `false` omits `key_count`, so that no document has to be decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_count: Option<bool>,
}

/// Asks for the number of matches.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct TotalQuery {
    /// Counts the matches on all pages, which examines every document. `sort` implies it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<bool>,
}

/// The file format of a query's export.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct QueryFormatQuery {
    /// `ndjson` (the default), `csv` or `geojson`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<String>,
}

/// Selects a document's versions.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct VersionsQuery {
    /// Only versions that were current at this Unix time in ms, or later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// Only versions whose time is at most this Unix time in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
    /// Whose time selects and orders the versions: `device` (the default) if the collection has a time field, or `gateway`.
    #[param(value_type = Option<String>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock: Option<Clock>,
    /// The comma-separated dotted paths to return instead of the whole content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fields: Option<String>,
}
