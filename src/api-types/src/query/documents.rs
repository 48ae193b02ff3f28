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
