//! How Entra ID, AD FS and UDS Core name their issuers and audiences.

use url::Url;

use super::Settings;

/// The hosts of the issuers in Entra ID's version 1.0 tokens.
const ENTRA_V1_HOSTS: [&str; 2] = ["sts.windows.net", "sts.chinacloudapi.cn"];
/// The prefixes with which Entra ID and AD FS turn a client ID into the default identifier of its API.
const AUDIENCE_PREFIXES: [&str; 2] = ["api://", "microsoft:identityserver:"];

impl Settings {
    /// Returns the tenant ID if the issuer has the form of Entra ID's, `https://HOST/TENANT/v2.0`.
    pub fn entra_tenant(&self) -> Option<&str> {
        let rest = self.issuer_url.split_once("://")?.1.trim_end_matches('/');
        let tenant = rest.strip_suffix("/v2.0")?.split_once('/')?.1;
        (!tenant.is_empty() && !tenant.contains('/')).then_some(tenant)
    }

    /// Whether `issuer` is this Entra ID tenant as version 1.0 access tokens name it. Entra ID signs the tokens of
    /// all tenants with the same keys, so only the tenant ID distinguishes them.
    pub fn is_entra_v1_issuer(&self, issuer: &str) -> bool {
        let Some(tenant) = self.entra_tenant() else { return false };
        let Ok(named) = Url::parse(issuer) else { return false };
        let Ok(own) = Url::parse(&self.issuer_url) else { return false };
        let is_microsoft = named.scheme() == "https"
            && named.host_str().is_some_and(|host| ENTRA_V1_HOSTS.contains(&host));
        (is_microsoft || named.origin() == own.origin())
            && named.path().trim_end_matches('/').rsplit('/').next() == Some(tenant)
    }

    /// Whether the issuer is the Keycloak realm of UDS Core, which by default doesn't verify email addresses.
    pub fn is_uds(&self) -> bool {
        self.issuer_url.trim_end_matches('/').ends_with("/realms/uds")
    }

    /// Whether an access token with this audience is meant for the gateway.
    pub fn accepts_audience(&self, audience: &str) -> bool {
        let is_default_api = |prefix| audience.strip_prefix(prefix) == Some(&self.client_id);
        self.accepted_audiences().iter().any(|accepted| accepted == audience)
            || (self.audiences.is_empty() && AUDIENCE_PREFIXES.into_iter().any(is_default_api))
    }
}
