//! The SCIM 2.0 protocol (RFC 7643, RFC 7644) for users and groups, without storage or transport.
//!
//! ```text
//!   POST, PUT body ──► ResourceType::read ──┐
//!   PATCH body ──────► patch ───────────────┴─► Attributes ──► the caller's store
//!   the caller's store ──► ResourceType::render ──► Query: filter, page, attributes ──► response
//! ```
//!
//! [`Attributes`] are always canonical: names have the schema's spelling, values have the schema's types, and
//! nothing is null, empty, unknown or read-only.

mod discovery;
mod filter;
mod patch;
mod path;
mod query;
mod resource;
mod schema;
pub mod syntax;
#[cfg(test)]
mod tests;

use serde_json::{Value, json};

pub use discovery::discover;
pub use patch::patch;
pub use query::{Page, Query};
pub use resource::Meta;
pub use schema::ResourceType;

/// The media type of requests and responses.
pub const CONTENT_TYPE: &str = "application/scim+json";
/// Maximum number of resources per page.
pub const PAGE_RESOURCES_MAX: usize = 200;

/// The attributes of a user or group.
pub type Attributes = serde_json::Map<String, Value>;

/// A request that violates the protocol or the schema. Its status is 400.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct Error {
    /// The `scimType` of RFC 7644 §3.12, such as `invalidFilter`.
    pub scim_type: &'static str,
    /// What is wrong with the request.
    pub detail: String,
}

impl Error {
    /// Builds an error for a value that the schema or a limit doesn't allow.
    pub fn invalid_value(detail: impl Into<String>) -> Self {
        Self::new("invalidValue", detail)
    }

    fn new(scim_type: &'static str, detail: impl Into<String>) -> Self {
        Self { scim_type, detail: detail.into() }
    }
}

/// Parses a request body, which must be a JSON object.
///
/// # Errors
/// `invalidSyntax`.
pub fn parse_body(body: &[u8]) -> Result<Attributes, Error> {
    match serde_json::from_slice(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body)) {
        Ok(Value::Object(object)) => Ok(object),
        Ok(_) => Err(Error::new("invalidSyntax", "the body must be a JSON object")),
        Err(error) => Err(Error::new("invalidSyntax", format!("the body is not JSON: {error}"))),
    }
}

/// Returns the body of an error response.
pub fn error_body(status: u16, scim_type: Option<&str>, detail: &str) -> Value {
    let mut body = json!({
        "schemas": ["urn:ietf:params:scim:api:messages:2.0:Error"],
        "status": status.to_string(),
        "detail": detail,
    });
    if let Some(scim_type) = scim_type {
        body["scimType"] = scim_type.into();
    }
    body
}

/// Returns a member of a message. All names in SCIM are case-insensitive.
fn member<'v>(object: &'v Attributes, name: &str) -> Option<&'v Value> {
    object.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

/// Returns the items of a list, or any other value as the only item.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        single => std::slice::from_ref(single),
    }
}

/// Formats a client's text for a message: truncated, quoted, and with control characters escaped.
fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(100).collect::<String>())
}
