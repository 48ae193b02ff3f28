//! Who may see a destination's own words. They may quote the events that it was sent.

use peat_gateway_state::record::without_response;

use crate::Call;
use crate::access::{Operation, Resource};

/// What a caller sees of the stored texts of an organization's failed deliveries.
#[derive(Clone, Copy)]
pub(super) struct Responses {
    pub(super) are_visible: bool,
}

impl Responses {
    pub(super) fn of(call: &Call, org: &str) -> Self {
        Self { are_visible: call.caller.may(Operation::ReadDocument, Resource::Organization(org)) }
    }

    /// Removes the destination's words from a stored text, unless the caller may read documents.
    pub(super) fn filter(self, text: &mut String) {
        if !self.are_visible {
            text.truncate(without_response(text).len());
        }
    }
}
