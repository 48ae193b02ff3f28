//! The details of an audit entry.

use minicbor::{Decode, Encode};
use serde::Serialize;

use super::PersonId;

/// One detail of an entry, such as a reason or a changed field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize)]
pub struct AuditDetail {
    /// The name of the detail or field.
    #[n(0)]
    pub name: String,
    /// The value after the request; empty if there is none.
    #[n(1)]
    pub value: String,
    /// The value before the request, if the request changed the field.
    #[n(2)]
    pub before: Option<String>,
}

impl AuditDetail {
    /// The name of the detail that identifies a person regardless of display name. Since cluster version 8.
    pub const ACTOR_ID: &'static str = "actor_id";

    /// The name of the detail that holds the word of an action without a code. Since cluster version 10.
    pub const OPERATION: &'static str = "operation";

    /// Builds the detail that identifies the person who acted.
    pub fn actor_id(person: &PersonId) -> Self {
        Self::new(Self::ACTOR_ID, person)
    }

    /// Builds a detail with no previous value.
    pub fn new(name: &str, value: impl ToString) -> Self {
        Self { name: name.to_owned(), value: value.to_string(), before: None }
    }
}
