//! Reports what prevents sign-in through a SAML provider now, and what will later.

use super::assertion::{OBJECT_ID, PRIMARY_SID};
use super::xml::timestamp;
use super::{Checker, Metadata};
use crate::Finding;
use crate::oidc::parse_secure_url;

/// How long before an expiry the check warns about it.
const NOTICE_MS: u64 = 30 * 86_400_000;

impl Checker {
    /// Returns human-readable findings about the provider's metadata and the gateway's keys.
    pub fn check(&self, now_ms: u64) -> Vec<Finding> {
        let mut findings = Vec::new();
        let sign_in_url =
            self.binding(now_ms).and_then(|binding| self.sign_in_url(binding, now_ms));
        if let Some(Metadata { entity_id, .. }) = &self.provider {
            findings.push(Finding::passed(format!(
                "the provider {entity_id} must have the gateway registered as {} and post responses to {}",
                self.entity_id, self.acs_url
            )));
        }
        findings.push(sign_in_url.map_or_else(
            |error| Finding::failed(error.to_string()),
            |url| Finding::passed(format!("users sign in at {url}")),
        ));
        if parse_secure_url(&self.acs_url).is_err() {
            findings.push(Finding::warning(format!(
                "most providers don't post responses to a URL without TLS, such as {}: set an https URL with \
                 `peat-gateway cluster settings --public-url`",
                self.acs_url
            )));
        }
        if let Some(provider) = &self.provider {
            self.check_metadata(provider, now_ms, &mut findings);
            self.check_attributes(provider, &mut findings);
        }
        self.check_keys(now_ms, &mut findings);
        findings
    }

    fn check_metadata(&self, provider: &Metadata, now_ms: u64, findings: &mut Vec<Finding>) {
        let end_ms = provider.certificates_expire_at_ms;
        let can_fetch = self.can_fetch();
        let end = timestamp(end_ms);
        let remedy = if can_fetch { "renew it at the provider" } else { "store its new metadata" };
        findings.push(match end_ms.saturating_sub(now_ms) {
            0 => Finding::failed(format!(
                "the provider's signing certificate expired at {end}: {remedy}"
            )),
            1..NOTICE_MS => Finding::warning(format!(
                "the provider's signing certificate expires at {end}, and the metadata has no successor: {remedy}"
            )),
            _ => Finding::passed(format!("the provider's signing certificate is valid until {end}")),
        });
        if !can_fetch {
            findings.push(Finding::warning(
                "the metadata isn't refetched, so sign-in will fail when the provider replaces its key: set metadata_url",
            ));
        }
        match provider.valid_until_ms {
            Some(until) if can_fetch && until > now_ms => findings.push(Finding::passed(format!(
                "the metadata is valid until {}; sign-in will fail if it can't be refetched by then",
                timestamp(until)
            ))),
            Some(until) if !can_fetch && until < now_ms + NOTICE_MS => {
                findings.push(Finding::warning(format!(
                    "the provider limits the validity of this metadata to {}: store its new metadata",
                    timestamp(until)
                )));
            }
            _ => {}
        }
        // Keycloak advertises this for a whole realm but enforces it per client, so it isn't an error.
        if provider.wants_signed_requests && !self.settings.sign_requests {
            findings.push(Finding::warning(
                "the provider asks for signed requests: set sign_requests, or configure it to accept unsigned ones",
            ));
        }
    }

    /// Providers are recognized by the form of their entity IDs.
    fn check_attributes(&self, provider: &Metadata, findings: &mut Vec<Finding>) {
        if provider.entity_id.starts_with("http://www.okta.com/")
            && self.settings.sign_requests
            && self.settings.name_id_format.is_none()
        {
            findings.push(Finding::warning(
                "Okta rejects signed requests without a NameIDPolicy: set name_id_format to the application's Name ID format",
            ));
        }
        let is_entra = provider.entity_id.starts_with("https://sts.windows.net/");
        let is_ad_fs = provider.entity_id.ends_with("/adfs/services/trust");
        if !(is_entra || is_ad_fs) {
            return;
        }
        if self.settings.subject_attribute.is_none() {
            let permanent = if is_entra { OBJECT_ID } else { PRIMARY_SID };
            findings.push(Finding::warning(format!(
                "this provider's NameID is usually a name or absent, so a renamed user would count as another person: \
                 send the attribute {permanent} and set subject_attribute to it"
            )));
        }
        if is_ad_fs && self.settings.name_attribute.is_none() {
            findings.push(Finding::warning(
                "AD FS sends no NameID unless a claim rule creates one: add such a rule, or set name_attribute",
            ));
        }
        if self.settings.has_default_groups_attribute() {
            let usual = if is_entra {
                "http://schemas.microsoft.com/ws/2008/06/identity/claims/groups"
            } else {
                "http://schemas.xmlsoap.org/claims/Group"
            };
            findings.push(Finding::warning(format!(
                "this provider usually sends groups as {usual}, so users would have no groups: set groups_attribute"
            )));
        }
        if is_entra {
            findings.push(Finding::warning(
                "Entra ID omits the groups of a user who is in more than 150: send only the groups that are assigned to the application",
            ));
        }
    }

    fn check_keys(&self, now_ms: u64, findings: &mut Vec<Finding>) {
        for key in self.keys.iter() {
            let text = format!(
                "the certificate of the gateway's key {:?} is valid until {}",
                key.name,
                timestamp(key.expires_at_ms)
            );
            findings.push(match key.expires_at_ms.saturating_sub(now_ms) {
                0 => Finding::failed(format!("{text}, and has expired: rotate it with key_names")),
                1..NOTICE_MS => Finding::warning(format!("{text}: rotate it with key_names")),
                _ => Finding::passed(text),
            });
        }
        if self.keys.len() > 1 {
            findings.push(Finding::warning(
                "a key rotation is in progress: once the provider has the new certificate, remove the old key from key_names",
            ));
        }
    }
}
