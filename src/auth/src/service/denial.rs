//! What the audit log records about a denial, beyond what the caller is told.

use peat_gateway_state::ids::OrgId;

use crate::service::access_failure::{AccessFailure, Denial};
use crate::service::{Error, Kind};

/// Maximum size in bytes of a name or reason in a denial's audit entry.
const TEXT_BYTES_MAX: usize = 256;

impl Error {
    /// Names the holder of a rejected credential for the audit log. Other errors are returned unchanged.
    #[must_use]
    pub fn presented_by(self, holder: &str, org: Option<&OrgId>) -> Self {
        if !matches!(self.kind, Kind::Unauthenticated | Kind::Forbidden) {
            return self;
        }
        let denial = Denial {
            holder: Some(printable(holder)),
            holder_org: org.cloned(),
            ..Denial::default()
        };
        self.with_access(AccessFailure::Denied(denial))
    }
}

/// Truncates text that a client may have influenced, and replaces its control characters.
pub fn printable(text: &str) -> String {
    let text = text.get(..text.floor_char_boundary(TEXT_BYTES_MAX)).unwrap_or_default();
    text.replace(char::is_control, " ")
}
