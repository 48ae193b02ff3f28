//! API type for the list of event schemas.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A JSON Schema of the events that sinks deliver.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SchemaLink {
    /// The schema's file name, such as `state-event.json`.
    pub name: String,
    /// The path at which the schema is served.
    pub path: String,
}
