//! SAML providers: the gateway's keys, requests, and verification that follows the provider's key rollovers.
//!
//! A SAML provider's secret holds the gateway's private keys. Metadata from a URL is stored in the provider's
//! record (see `refresh`), so every node has it after a restart and while the URL is down.

mod refresh;

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity::oidc::Attempt;
use peat_gateway_identity::saml::{self, Binding, Checker, Rejection, RequestForm};
use peat_gateway_identity::{self as identity, Fetcher, Finding, Identity};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::Provider;
use tokio::time::Instant;
use zeroize::Zeroizing;

pub(super) use self::refresh::RecentFetches;
use self::refresh::Trigger;
use super::definition::invalid_setting;
use super::{Definition, Protocol, Providers, StoredProvider};
use crate::cpu_pool::{CpuPool, ThreadCache};
use crate::store::Store;
use crate::{Error, Kind};

/// The rejection of an unauthenticated ciphertext is delayed to a multiple of this, so that its timing doesn't
/// reveal whether the padding, the XML or the signature was invalid.
const REJECTION_TIME_STEP: Duration = Duration::from_millis(500);

/// Verifies the credentials of one revision of a SAML provider.
pub(super) struct Verifier {
    checker: Arc<Checker>,
    name: ScopedId,
    revision: u64,
    /// The gateway's page that posts a request to the provider.
    form_url: String,
    fetcher: Fetcher,
    recent_fetches: Arc<RecentFetches>,
    store: Store,
    cpu_pool: CpuPool,
}

impl Verifier {
    /// Validates the settings. [`Verifier::load`] completes a verifier that will be used.
    pub(super) fn new(
        providers: &Providers,
        name: &ScopedId,
        settings: &saml::Settings,
        keys: Option<&str>,
        fetcher: Fetcher,
    ) -> Result<Self, Error> {
        let [entity, callback, form_url] =
            ["metadata", "callback", "request"].map(|route| providers.url(route, name));
        let mut checker = Checker::new(settings, &entity, &callback).map_err(invalid_setting)?;
        if let Some(keys) = keys {
            let unusable = |error: identity::Error| {
                Error::new(Kind::Invalid, "invalid_provider", error.to_string())
            };
            checker = checker.with_keys(keys).map_err(unusable)?;
        }
        Ok(Self {
            checker: checker.into(),
            name: name.clone(),
            revision: 0,
            form_url,
            fetcher,
            recent_fetches: providers.saml_fetches.clone(),
            store: providers.store.clone(),
            cpu_pool: providers.cpu_pool.clone(),
        })
    }

    /// Adopts the revision and the fetched metadata of the provider's record.
    pub(super) fn load(&mut self, record: &Provider) -> Result<(), Error> {
        self.revision = record.stamp.revision;
        if let Some(json) = &record.fetched {
            let fetched = serde_json::from_str(json).map_err(Error::internal)?;
            self.checker = self.checker.with_metadata(fetched).into();
        }
        Ok(())
    }

    /// Returns the gateway's metadata.
    pub(super) fn metadata(&self) -> String {
        self.checker.metadata()
    }

    pub(super) fn certificate_pem(&self, key: Option<&str>) -> Option<String> {
        self.checker.certificate_pem(key)
    }

    /// Returns the URL at which a browser starts to sign in.
    pub(super) async fn begin(&self, attempt: &Attempt) -> Result<String, Error> {
        let checker = self.usable_checker().await?;
        let id = attempt.nonce.clone();
        let state = attempt.state.clone();
        match checker.binding(unix_ms())? {
            // A terminal can only open a URL, so the form is a page of its own.
            Binding::Post => Ok(format!("{}?id={id}&state={state}", self.form_url)),
            Binding::Redirect => {
                self.cpu_pool.run(move |_| Ok(checker.begin(&id, &state, unix_ms())?)).await
            }
        }
    }

    pub(super) async fn request_form(&self, id: &str) -> Result<RequestForm, Error> {
        let checker = self.usable_checker().await?;
        let id = id.to_owned();
        self.cpu_pool.run(move |_| Ok(checker.request_form(&id, unix_ms())?)).await
    }

    /// Verifies the response to a request, or a device's assertion if there is no `request_id`.
    pub(super) async fn verify(
        &self,
        encoded: &str,
        request_id: Option<&str>,
    ) -> Result<Identity, Error> {
        let checker = self.usable_checker().await?;
        let mut result = self.read(checker.clone(), encoded, request_id).await?;
        if checker.can_fetch()
            && matches!(result, Err(Rejection::UnknownKey | Rejection::Undecryptable))
        {
            // The key may be the provider's newest, so the same credential could be accepted later.
            let newer = self.newer_checker(Trigger::UnknownKey).await.map_err(|error| {
                identity::Error::Unavailable(format!(
                    "the SAML response can't be verified with the known keys, and the provider's metadata can't be refetched: {error}"
                ))
            })?;
            if let Some(checker) = newer {
                result = self.read(checker, encoded, request_id).await?;
            }
        }
        Ok(result.map_err(identity::Error::from)?)
    }

    /// Fetches the metadata if it has a URL, and reports on the result.
    pub(super) async fn check(&self) -> Vec<Finding> {
        if !self.checker.can_fetch() {
            return self.checker.check(unix_ms());
        }
        let (first, checker) = match self.fetch().await {
            Ok(fetched) => {
                (Finding::passed(fetched.summary()), self.checker.with_metadata(fetched).into())
            }
            Err(error) if self.checker.must_fetch(unix_ms()) => {
                (Finding::failed(error.to_string()), self.checker.clone())
            }
            Err(error) => {
                let text = format!(
                    "{error}; the stored metadata is used until the provider replaces its key"
                );
                (Finding::warning(text), self.checker.clone())
            }
        };
        std::iter::once(first).chain(checker.check(unix_ms())).collect()
    }

    async fn usable_checker(&self) -> Result<Arc<Checker>, Error> {
        let newer = if self.checker.must_fetch(unix_ms()) {
            self.newer_checker(Trigger::NoMetadata).await?
        } else {
            None
        };
        Ok(newer.unwrap_or_else(|| self.checker.clone()))
    }

    async fn read(
        &self,
        checker: Arc<Checker>,
        encoded: &str,
        request_id: Option<&str>,
    ) -> Result<Result<Identity, Rejection>, Error> {
        let encoded = encoded.to_owned();
        let request_id = request_id.map(str::to_owned);
        let read = move |_: &mut ThreadCache| {
            // Time in the queue isn't counted, because a sender could use it to move the end of a step.
            let started = Instant::now();
            Ok((started, checker.read(&encoded, request_id.as_deref(), unix_ms())))
        };
        let (mut until, result) = self.cpu_pool.run(read).await?;
        if matches!(result, Err(Rejection::Undecryptable)) {
            while until <= Instant::now() {
                until += REJECTION_TIME_STEP;
            }
            tokio::time::sleep_until(until).await;
        }
        Ok(result)
    }
}

impl Providers {
    /// Returns the new secret of a SAML provider whose settings need other keys than before.
    pub(super) async fn changed_saml_keys(
        &self,
        before: Option<&StoredProvider>,
        definition: &Definition,
    ) -> Result<Option<Zeroizing<String>>, Error> {
        let in_use = |definition: &Definition| match &definition.protocol {
            Protocol::Saml(settings) => settings.keys_in_use().to_vec(),
            _ => Vec::new(),
        };
        let names = in_use(definition);
        if names.is_empty() || before.is_some_and(|before| in_use(&before.definition) == names) {
            return Ok(None);
        }
        let old = match before {
            Some(before) => self.decrypt_secret(before).await?,
            None => None,
        };
        let update = move |_: &mut ThreadCache| {
            Ok(saml::update_keys(old.as_deref().map(String::as_str), &names, unix_ms())?)
        };
        self.cpu_pool.run(update).await.map(Some)
    }
}
