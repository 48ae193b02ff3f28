//! The HTTP client for a provider's servers. An organization's provider must not give access to the gateway's
//! internal network.

use peat_gateway_config::{Environment, Process};
use peat_gateway_host::pem;
use peat_gateway_identity::Fetcher;
use peat_gateway_identity::probe::{self, Cause, Failure};
use peat_gateway_net as net;
use peat_gateway_net::guard::{Fallback, Guard, ResolveError};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::Provider;
use reqwest::Url;

use super::definition::invalid;
use super::{Protocol, Providers, Settings, StoredProvider};
use crate::Error;

const ALLOW_PRIVATE: &str = "PEAT_IDP_ALLOW_PRIVATE";

impl Providers {
    /// Tests whether this node can reach and trust a provider's servers, over a new connection.
    ///
    /// # Errors
    /// The error that a sign-in would fail with, and its cause.
    #[expect(clippy::result_large_err, reason = "a check runs rarely, and waits for the network")]
    pub async fn health(&self, record: Provider) -> Result<(), Failure<Error>> {
        let misconfigured = |error| Failure::new(Cause::Misconfigured, error);
        let StoredProvider { record, definition } =
            StoredProvider::read(record).map_err(misconfigured)?;
        let fetcher =
            self.settings.fetcher(&record.name, &definition.protocol).map_err(misconfigured)?;
        let result = match &definition.protocol {
            Protocol::Oidc(settings) => probe::check_oidc(settings, fetcher).await,
            Protocol::Saml(settings) => probe::check_saml(settings, fetcher).await,
            Protocol::Certificate(_) => Ok(()),
        };
        result.map_err(|failure| Failure::new(failure.cause, failure.error.into()))
    }

    /// Like [`Providers::health`], but without the cause.
    ///
    /// # Errors
    /// The error that a sign-in would fail with.
    pub async fn probe(&self, record: Provider) -> Result<(), Error> {
        self.health(record).await.map_err(|failure| failure.error)
    }
}

impl Settings {
    /// Builds the HTTP client for one provider.
    pub(super) fn fetcher(&self, name: &ScopedId, protocol: &Protocol) -> Result<Fetcher, Error> {
        let authorities = match protocol {
            Protocol::Saml(saml) => saml.ca_pem.as_ref(),
            _ => protocol.oidc_settings().and_then(|oidc| oidc.ca_pem.as_ref()),
        };
        let authorities =
            authorities.map(|text| pem::parse_certificates(text.as_bytes())).transpose();
        let authorities =
            authorities.map_err(|why| invalid("ca_pem", &format!("can't be used: {why}")))?;
        let mut client = net::builder(authorities)
            .map_err(Error::internal)?
            .user_agent(concat!("peat-gateway/", env!("CARGO_PKG_VERSION")))
            .redirect(reqwest::redirect::Policy::none());
        let mut guard = match &name.org {
            Some(org) if self.allow_private => {
                self.outbound.get().guard(org.as_str(), Fallback::Anywhere)
            }
            Some(org) => self.outbound.get().guard(org.as_str(), Fallback::Public(ALLOW_PRIVATE)),
            None => Guard::unrestricted(),
        };
        if guard.restricts() {
            // A proxy resolves names itself, so the operator has to opt in to it.
            if self.allow_private {
                guard = guard.through(net::proxy::hosts(&Process.variables()));
            } else {
                client = client.no_proxy();
            }
            client = client.dns_resolver(guard.resolver(None));
        }
        let check = move |url: &Url| guard.check_url(url).map_err(|denied| denied.to_string());
        for (field, url) in entered_urls(protocol) {
            let allowed =
                Url::parse(url).map_err(|error| error.to_string()).and_then(|url| check(&url));
            allowed.map_err(|why| invalid(field, &format!("can't be used: {why}")))?;
        }
        let fetcher = Fetcher::new(client.build().map_err(Error::internal)?, check);
        Ok(fetcher
            .with_denials(|error| matches!(error.downcast_ref(), Some(ResolveError::Denied(_)))))
    }
}

/// Returns the URLs in the settings with their field names, so that a forbidden URL is rejected on input.
fn entered_urls(protocol: &Protocol) -> Vec<(&'static str, &String)> {
    match protocol {
        Protocol::Oidc(settings) => vec![("issuer_url", &settings.issuer_url)],
        Protocol::Saml(settings) => {
            settings.metadata_url.iter().map(|url| ("metadata_url", url)).collect()
        }
        Protocol::Certificate(settings) => {
            let lists = settings.crl_urls.iter().map(|url| ("crl_urls", url));
            lists.chain(settings.ocsp_url.iter().map(|url| ("ocsp_url", url))).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use peat_gateway_identity::saml;
    use peat_gateway_state::ids::OrgId;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_name_that_resolves_to_a_denied_address_is_misconfigured() {
        let name = ScopedId::new(Some(OrgId::parse("acme").unwrap()), "sso").unwrap();
        let saml: saml::Settings =
            serde_json::from_value(json!({"metadata_url": "https://localhost/"})).unwrap();
        let fetcher = Settings::default().fetcher(&name, &Protocol::Saml(saml.clone())).unwrap();
        let failure = probe::check_saml(&saml, fetcher).await.unwrap_err();
        assert_eq!(failure.cause, Cause::Misconfigured, "{failure}");
        assert!(failure.to_string().contains("no public address"), "{failure}");
    }
}
