//! Documents with their versions, fields and history, and document listings.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::DeviceTimeView;
use crate::exact_json::ExactJson;

/// A document with its content.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DocumentView {
    /// The document's key: `<collection>:<id>`.
    pub doc_id: String,
    /// The Automerge heads of the returned content, hexadecimal.
    pub heads: Vec<String>,
    /// The per-document sequence number of the document's newest event.
    pub document_sequence: u64,
    /// Unix time in ms of the document's newest event.
    pub last_modified: u64,
    /// When the device wrote this version. Absent with `heads`, or if the collection has no time field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device_time: Option<DeviceTimeView>,
    /// Whether the document is deleted.
    pub deleted: bool,
    /// The document's stored size in bytes, including history.
    pub bytes: u64,
    /// The number of changes in the document's whole history, including those that are no longer retained.
    pub changes: u64,
    /// The number of the oldest change that can still be read. Absent unless the organization's history retention has
    /// removed earlier changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history_from: Option<u64>,
    /// The document's content as JSON; null for a deleted document.
    #[schema(value_type = Object, nullable)]
    pub content: Box<RawValue>,
    /// Whether devices hold conflicting versions of the document.
    #[serde(default)]
    #[schema(required = true)]
    pub diverged: bool,
    /// For a diverged document: each version, the current one first. `form` and `heads` don't
    /// affect this list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub versions: Option<Vec<DocumentVersion>>,
    /// With `fields=true`: each value with its type and origin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fields: Option<Vec<DocumentField>>,
    /// Whether the list of fields was truncated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fields_cut: Option<bool>,
}

/// One version of a diverged document.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DocumentVersion {
    /// The version's Automerge heads, hexadecimal.
    pub heads: Vec<String>,
    /// Whether the gateway serves this version as the document's content.
    pub current: bool,
    /// The devices that hold this version: the node ID of each one's certificate, or else its key.
    pub held_by: Vec<String>,
    /// The version's content as JSON; null for a version that is not current and exceeds 64 KiB, or that is withheld
    /// after an erasure.
    #[schema(value_type = Object, nullable, required)]
    pub content: Option<Box<RawValue>>,
}

/// One field of a document: a scalar, or a map or list that is empty or has concurrent values.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DocumentField {
    /// The path from the document root, as map keys and list indexes.
    pub path: Vec<Value>,
    #[serde(flatten)]
    #[expect(missing_docs, reason = "a doc comment would change the OpenAPI schema")]
    pub current: FieldValue,
    /// The value that the change replaced; absent if there was none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    #[serde(default, deserialize_with = "present_json")]
    pub before: Option<ExactJson>,
    /// Values that were written concurrently and lost the merge to `value`.
    pub concurrent: Vec<FieldValue>,
}

/// A value with its type and origin.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FieldValue {
    /// The value's type: `string`, `text`, `int`, `uint`, `float`, `counter`, `timestamp`, `bytes`,
    /// `boolean`, `null`, `map`, `list` or `unknown`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The value as JSON, in the same form as in the document's `content`.
    #[schema(value_type = Value)]
    #[serde(deserialize_with = "plain_json")]
    pub value: ExactJson,
    /// The change that last wrote the value; null if that change isn't known.
    pub change: Option<ChangeOrigin>,
}

/// Where a change came from.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ChangeOrigin {
    /// The Automerge change hash, hexadecimal.
    pub hash: String,
    /// The Automerge actor, hexadecimal. Devices choose it at random.
    pub actor_id: String,
    /// The device that sent the change to the gateway, as its author or as a relay. This is the node ID in its
    /// certificate, or its key if it has none. Null for a change from before cluster version 7.
    pub received_from: Option<String>,
    /// Unix time in ms at which the gateway stored the change; null for a change from before
    /// cluster version 7.
    pub observed_at: Option<u64>,
}

/// One change of a document.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DocumentChange {
    /// The change's position in the document's history, starting at 1.
    pub number: usize,
    #[serde(flatten)]
    #[expect(missing_docs, reason = "a doc comment would change the OpenAPI schema")]
    pub origin: ChangeOrigin,
    /// The writer's commit message; null if there is none.
    pub message: Option<String>,
    /// The hashes of the changes that this change directly depends on.
    pub deps: Vec<String>,
    /// The document's heads after applying this change and all lower-numbered changes.
    pub heads: Vec<String>,
    /// What the writer changed, as in the journal.
    #[schema(value_type = Vec<Object>)]
    pub patches: Box<RawValue>,
}

/// A document in a listing.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SummaryView {
    /// The document's key: `<collection>:<id>`.
    pub doc_id: String,
    /// Unix time in ms of the document's newest event.
    pub last_modified: u64,
    /// Whether the document is deleted.
    pub deleted: bool,
    /// Whether devices hold conflicting versions of the document.
    #[serde(default)]
    #[schema(required = true)]
    pub diverged: bool,
    /// The document's stored size in bytes, including history.
    pub bytes: u64,
    /// The per-document sequence number of the document's newest event.
    pub document_sequence: u64,
    /// The number of top-level fields in the content. Absent if the request has `key_count=false`, `q`, `filter`, `sort` or
    /// `total`, and for the documents that exceed 16 MiB per page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_count: Option<u64>,
}

/// Counts of matching documents.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DocumentCounts {
    #[serde(flatten)]
    #[expect(missing_docs, reason = "a doc comment would change the OpenAPI schema")]
    pub total: DocumentCount,
    /// Counts for the first 1000 collections, ordered by name.
    pub collections: Vec<CollectionCount>,
}

/// Counts of matching documents in one collection.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CollectionCount {
    /// The part of the keys before the first `:`.
    pub collection: String,
    #[serde(flatten)]
    #[expect(missing_docs, reason = "a doc comment would change the OpenAPI schema")]
    pub count: DocumentCount,
}

/// The number and size of a set of documents.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DocumentCount {
    /// The number of documents, including deleted ones.
    pub documents: u64,
    /// The number of documents that are deleted.
    pub deleted: u64,
    /// The number of documents that are diverged.
    #[serde(default)]
    #[schema(required = true)]
    pub diverged: u64,
    /// The documents' stored size in bytes, including history.
    pub bytes: u64,
}

/// Deserializes a field's value, rounding its numbers to 64 bits. serde buffers flattened fields, which loses
/// their original text.
fn plain_json<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ExactJson, D::Error> {
    Value::deserialize(deserializer).map(ExactJson::Plain)
}

/// Deserializes an optional value so that `null` remains distinct from an absent field.
fn present_json<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<ExactJson>, D::Error> {
    plain_json(deserializer).map(Some)
}
