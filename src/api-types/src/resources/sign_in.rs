//! API types for signing in.

use peat_gateway_control::providers::ProviderKind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A program's request to sign in through a browser on the same machine.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TerminalBody {
    /// The port on 127.0.0.1 to which the browser is redirected with the provider's response.
    pub(crate) port: u16,
}

/// A sign-in that a program has started and that the user continues in a browser.
#[derive(Serialize, ToSchema)]
pub(crate) struct TerminalSignIn {
    /// The provider URL to open in the browser.
    pub(crate) url: String,
    /// The value that the provider's response carries in `state` or `RelayState`.
    pub(crate) state: String,
    /// A secret for redeeming the provider's response. Valid for ten minutes.
    pub(crate) ticket: String,
}

/// The credential that completes a program's sign-in: `ticket` with `answer`, or `device_code`. If no
/// field is set, the connection's client certificate is used.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RedeemBody {
    /// The ticket that `POST /session/login/{provider}` returned.
    pub(crate) ticket: Option<String>,
    /// The query string or form data received from the browser, still URL-encoded.
    pub(crate) answer: Option<String>,
    /// The device code that `POST /session/device/{provider}` returned.
    pub(crate) device_code: Option<String>,
}

/// Whether a program's sign-in is pending or complete.
#[derive(Serialize, ToSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub(crate) enum Redeemed {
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

/// The providers that a sign-in page offers.
#[derive(Serialize, ToSchema)]
pub(crate) struct SignInMethods {
    pub(crate) providers: Vec<SignInMethod>,
}

/// One provider on the sign-in page.
#[derive(Serialize, ToSchema)]
pub(crate) struct SignInMethod {
    /// The provider's name in sign-in routes: `ORG:ID`, or `ID` for a platform provider.
    pub(crate) provider: String,
    pub(crate) kind: ProviderKind,
    /// The provider's name on the sign-in page.
    pub(crate) display_name: String,
    /// The URL at which a browser starts signing in with this provider.
    pub(crate) login_url: String,
}
