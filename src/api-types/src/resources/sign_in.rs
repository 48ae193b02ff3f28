//! API types for signing in.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::secrets::redacted_debug;
use crate::ProviderKind;

/// A program's request to sign in through a browser on the same machine.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TerminalBody {
    /// The port on 127.0.0.1 to which the browser is redirected with the provider's response.
    pub port: u16,
}

/// A sign-in that a program has started and that the user continues in a browser.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct TerminalSignIn {
    /// The provider URL to open in the browser.
    pub url: String,
    /// The value that the provider's response carries in `state` or `RelayState`.
    pub state: String,
    /// A secret for redeeming the provider's response. Valid for ten minutes.
    pub ticket: String,
}

redacted_debug!(TerminalSignIn {});

/// The credential that completes a program's sign-in: `ticket` with `answer`, or `device_code`. If no
/// field is set, the connection's client certificate is used.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedeemBody {
    /// The ticket that `POST /session/login/{provider}` returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ticket: Option<String>,
    /// The query string or form data received from the browser, still URL-encoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// The device code that `POST /session/device/{provider}` returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_code: Option<String>,
}

redacted_debug!(RedeemBody {});

/// Whether a program's sign-in is pending or complete.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum Redeemed {
    /// The user has not approved the code yet.
    Pending,
    /// Like `pending`, but add five seconds to the polling interval.
    SlowDown,
    /// The user has a new session.
    SignedIn {
        /// The session's secret, for `Authorization: Bearer`.
        token: String,
        /// The user's name.
        name: String,
        /// Unix time in ms at which the session expires, regardless of activity.
        expires_at: u64,
    },
}

impl fmt::Debug for Redeemed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pending => formatter.write_str("Pending"),
            Self::SlowDown => formatter.write_str("SlowDown"),
            Self::SignedIn { name, expires_at, .. } => formatter
                .debug_struct("SignedIn")
                .field("name", name)
                .field("expires_at", expires_at)
                .finish_non_exhaustive(),
        }
    }
}

/// The providers that a sign-in page offers.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct SignInMethods {
    pub providers: Vec<SignInMethod>,
}

/// One provider on the sign-in page.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct SignInMethod {
    /// The provider's name in sign-in routes: `ORG:ID`, or `ID` for a platform provider.
    pub provider: String,
    pub kind: ProviderKind,
    /// The provider's name on the sign-in page.
    pub display_name: String,
    /// The URL at which a browser starts signing in with this provider.
    pub login_url: String,
}
