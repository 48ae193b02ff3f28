//! Query parameters for access control listings and for signing in.

use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

/// Filters role bindings, API tokens or sessions by owner.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct OwnerQuery {
    /// Only records of this organization. Default: all that the caller can read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
}

/// Whether to list only the caller's own sessions.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct MineQuery {
    /// Lists the caller's own sessions, which requires no role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mine: Option<bool>,
}

/// Selects the sign-in methods to list.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SignInMethodsQuery {
    /// Adds this organization's providers to the platform's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
}

/// Options for starting a sign-in.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SignInQuery {
    /// The path of the UI page to show after sign-in, beginning with `/_/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub return_to: Option<String>,
}

/// The acceptance of the sign-in notice.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct NoticeQuery {
    /// The `id` of the notice in `GET /session/methods`, once the user has accepted it. Required if there is a notice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accept_notice: Option<String>,
}

/// The sign-in that a SAML request belongs to. The gateway generates both values.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SamlRequestQuery {
    /// The ID of the request.
    pub id: String,
    /// The value that the provider echoes in its response.
    pub state: String,
}

/// Selects one of the gateway's SAML keys.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SamlCertificateQuery {
    /// One of the provider's `key_names`. Default: the last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// Selects a user of an identity provider.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct PersonQuery {
    /// The provider that the person signs in with: `ORG:ID`, or `ID` for a platform provider.
    pub provider: String,
    /// The person's name as in role bindings, or `sub:` followed by the subject.
    pub name: String,
}
