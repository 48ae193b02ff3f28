//! The JSON of signing in.

use peat_gateway_control::providers::ProviderKind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A program's request to sign in through a browser on the same machine.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TerminalBody {
    /// The port of 127.0.0.1 to which the browser is to bring the provider's answer.
    pub(crate) port: u16,
}

/// A sign-in that a program has begun, and that the person continues in a browser.
#[derive(Serialize, ToSchema)]
pub(crate) struct TerminalSignIn {
    /// The provider's page to open.
    pub(crate) url: String,
    /// The provider's answer has this value in `state` or `RelayState`.
    pub(crate) state: String,
    /// A secret that redeems the answer within ten minutes.
    pub(crate) ticket: String,
}

/// The proof that finishes a program's sign-in: `ticket` with `answer`, or `device_code`. With no
/// field, the connection's client certificate is used.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RedeemBody {
    /// The ticket that `POST /session/login/{provider}` returned.
    pub(crate) ticket: Option<String>,
    /// The query or form that the browser brought, still URL-encoded.
    pub(crate) answer: Option<String>,
    /// The device code that `POST /session/device/{provider}` returned.
    pub(crate) device_code: Option<String>,
}

/// Whether a program's sign-in is pending or complete.
#[derive(Serialize, ToSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub(crate) enum Redeemed {
    /// The person has not approved the code yet.
    Pending,
    /// As `pending`; add five seconds to the interval.
    SlowDown,
    /// The person has a new session.
    SignedIn {
        /// The session's secret, for `Authorization: Bearer`.
        token: String,
        /// The person's name.
        name: String,
        /// Unix time in ms at which the session ends at the latest.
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
    /// The provider's name in sign-in routes: `ORG:ID`, or `ID` for a provider of the platform.
    pub(crate) provider: String,
    pub(crate) kind: ProviderKind,
    /// The provider's name on the sign-in page.
    pub(crate) display_name: String,
    /// The URL at which a browser begins to sign in with this provider.
    pub(crate) login_url: String,
}
