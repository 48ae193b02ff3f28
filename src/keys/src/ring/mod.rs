//! All keys that this node can use.
//!
//! ```text
//!   configuration ──► keys: [ vault:transit/peat, local:83f1… ]      all of them can decrypt
//!                                                     ▲
//!   cluster's key check, encrypted with local:83f1… ──┘              this one encrypts
//! ```
//!
//! A new key is rolled out one node at a time, and no node may encrypt with it until all nodes have it. The
//! cluster, rather than the configuration, therefore selects the active encryption key: it is the key that
//! the key check is encrypted with.

mod data_keys;
mod legacy;
mod rotation;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use peat_gateway_crypto::aead;
use peat_gateway_host::problems::{Problem, ProblemKind};
use prometheus::Registry;
use zeroize::Zeroizing;

use super::cache::{DATA_KEY_AGE_MAX, DataKeys};
use super::envelope::{Envelope, Wrapped};
use super::guard::{Guard, Metrics};
use super::key::{Key, PLAINTEXT, Provider, name_of};
#[cfg(feature = "aws-kms")]
use super::kms::KmsKey;
use super::local::{Kek, Local};
use super::provider_error::ProviderError;
#[cfg(feature = "vault")]
use super::transit::TransitKey;
use super::{Binding, KeyError, SECRET_BYTES_MAX, plaintext};

/// A key as specified in the configuration.
pub enum KeySource {
    /// No encryption. For testing only: secrets are stored in plaintext on every disk.
    Plaintext,
    /// A key-encryption key on this node.
    Local(Kek),
    /// A key in the Vault or OpenBao Transit engine.
    #[cfg(feature = "vault")]
    Vault(TransitKey),
    /// A key in AWS KMS.
    #[cfg(feature = "aws-kms")]
    AwsKms(KmsKey),
}

impl KeySource {
    /// Returns the provider's name.
    pub fn provider(&self) -> &'static str {
        match self {
            KeySource::Plaintext => PLAINTEXT,
            KeySource::Local(_) => "local",
            #[cfg(feature = "vault")]
            KeySource::Vault(_) => "vault",
            #[cfg(feature = "aws-kms")]
            KeySource::AwsKms(_) => "aws-kms",
        }
    }
}

/// Encrypts and decrypts secrets with this node's keys. Cheap to clone. `Debug` shows only key names.
#[derive(Clone)]
pub struct Keyring(Arc<Ring>);

struct Ring {
    /// Never empty. The first key is the configured preference for encryption.
    keys: Vec<Key>,
    /// The index of the active key, which encrypts new secrets.
    sealing: AtomicUsize,
    /// Whether the cluster's key is known not to be among `keys`. No other node could decrypt what this one encrypts.
    lacks_active_key: AtomicBool,
    data_keys: DataKeys,
    metrics: Metrics,
}

impl Keyring {
    /// Creates a keyring. The first key is active until [`Keyring::activate`] selects another.
    ///
    /// # Panics
    /// `sources` is empty.
    pub fn new(sources: Vec<KeySource>) -> Self {
        assert!(!sources.is_empty(), "a keyring needs at least one key");
        let metrics = Metrics::new();
        let mut keys: Vec<Key> = Vec::new();
        for source in sources {
            let (provider, remote) = match source {
                KeySource::Plaintext => (Provider::Plaintext, false),
                KeySource::Local(kek) => (Provider::Local(Local::new(kek)), false),
                #[cfg(feature = "vault")]
                KeySource::Vault(key) => (Provider::Vault(key), true),
                #[cfg(feature = "aws-kms")]
                KeySource::AwsKms(key) => (Provider::AwsKms(key), true),
            };
            let mut key = Key { provider, name: String::new(), guard: None };
            key.name = match key.id() {
                "" => PLAINTEXT.to_owned(),
                id => format!("{}:{id}", key.provider().name),
            };
            // A key can be configured twice, for example if an old setting was left next to its replacement.
            if keys.iter().any(|known| known.name == key.name) {
                continue;
            }
            key.guard = remote.then(|| Guard::new(key.name.clone(), metrics.clone()));
            keys.push(key);
        }
        let data_keys = DataKeys::new(metrics.data_keys.clone());
        Self(Arc::new(Ring {
            keys,
            sealing: AtomicUsize::new(0),
            lacks_active_key: AtomicBool::new(false),
            data_keys,
            metrics,
        }))
    }

    /// Creates a keyring that wraps data keys with one local key-encryption key.
    pub fn local(kek: Kek) -> Self {
        Self::new(vec![KeySource::Local(kek)])
    }

    /// Creates a keyring that doesn't encrypt. For testing only: secrets are stored in plaintext on every
    /// disk.
    pub fn plaintext() -> Self {
        Self::new(vec![KeySource::Plaintext])
    }

    /// Returns the name of the active key: `plaintext`, or provider and ID as in `local:83f1…`. The name
    /// reveals nothing about the key material.
    pub fn sealing_key(&self) -> &str {
        &self.sealing().name
    }

    /// Returns the names of all keys. The first is the configured preference for encryption.
    pub fn key_names(&self) -> Vec<String> {
        self.0.keys.iter().map(|key| key.name.clone()).collect()
    }

    /// Returns one message for each key provider that is currently failing.
    pub fn problems(&self) -> Vec<String> {
        self.outages().into_iter().map(|outage| outage.message).collect()
    }

    /// Returns one problem for each key provider that is currently failing.
    pub fn outages(&self) -> Vec<Problem> {
        let outage = |key: &Key| {
            let message = key.guard.as_ref()?.problem()?;
            Some(Problem::new(ProblemKind::KEY_PROVIDER, message).about(key.name.clone()))
        };
        self.0.keys.iter().filter_map(outage).collect()
    }

    /// Whether any key has a remote provider.
    pub fn has_remote_provider(&self) -> bool {
        self.0.keys.iter().any(|key| key.guard.is_some())
    }

    /// Registers the metrics of key providers, if any provider is remote.
    pub fn register(&self, registry: &Registry) {
        if self.has_remote_provider() {
            self.0.metrics.register(registry);
        }
    }

    /// Activates the key that encrypted the cluster's key check. Returns `false` if this keyring doesn't
    /// have that key, after which [`Keyring::seal`] fails until a key is activated.
    pub fn activate(&self, key_check: &[u8]) -> bool {
        let Some(at) = sealed_with(key_check).and_then(|name| self.position(&name)) else {
            self.0.lacks_active_key.store(true, Ordering::Release);
            return false;
        };
        self.0.sealing.store(at, Ordering::Relaxed);
        self.0.lacks_active_key.store(false, Ordering::Release);
        if let Ok(parsed) = Envelope::parse(key_check) {
            self.sealing().record_version(parsed.wrapped_key);
        }
        true
    }

    /// Encrypts a secret with a new data key.
    ///
    /// # Errors
    /// `TooLarge`, or `Unavailable` if the provider or the random number generator fails, or the active key is missing.
    pub async fn seal(&self, binding: &Binding<'_>, secret: &[u8]) -> Result<Vec<u8>, KeyError> {
        if self.0.lacks_active_key.load(Ordering::Acquire) {
            let reason = "this node doesn't have the cluster's active key, or is still catching up";
            return Err(KeyError::Unavailable(reason.to_owned()));
        }
        self.seal_under(self.sealing(), binding, secret).await
    }

    /// Encrypts a secret with the named key instead of the active key.
    ///
    /// # Errors
    /// Same as [`Keyring::seal`]. Also `Unavailable` if this keyring has no such key.
    pub async fn seal_with(
        &self,
        name: &str,
        binding: &Binding<'_>,
        secret: &[u8],
    ) -> Result<Vec<u8>, KeyError> {
        self.seal_under(self.named(name)?, binding, secret).await
    }

    /// Decrypts a secret.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub async fn open(
        &self,
        binding: &Binding<'_>,
        envelope: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, KeyError> {
        if plaintext::is_plaintext(envelope) {
            return self.open_plaintext(binding, envelope);
        }
        let (key, parsed) = self.parse(binding, envelope)?;
        let data_key = self.data_key(key, binding, &parsed, DATA_KEY_AGE_MAX).await?;
        parsed
            .decrypt(&data_key, &binding.bytes())
            .map_err(|fault| decrypt_error(binding, fault.to_string()))
    }

    /// Keeps this node logged in to all providers, so that an idle session doesn't expire. Login failures
    /// are reported by [`Keyring::problems`].
    pub async fn stay_logged_in(&self) {
        for key in &self.0.keys {
            drop(key.stay_logged_in().await);
        }
    }

    /// Returns the name of this node's key for what the named key has encrypted: that key, or its replica.
    pub fn own_name(&self, name: &str) -> Option<&str> {
        Some(&self.0.keys.get(self.position(name)?)?.name)
    }

    /// The first match wins, so that the configured replica is used even if the original is also listed.
    fn position(&self, name: &str) -> Option<usize> {
        self.0.keys.iter().position(|key| key.stands_for(name))
    }

    fn sealing(&self) -> &Key {
        let at = self.0.sealing.load(Ordering::Relaxed);
        self.0.keys.get(at).expect("the active index always refers to a key")
    }

    fn named(&self, name: &str) -> Result<&Key, KeyError> {
        let key = self.0.keys.iter().find(|key| key.name == name);
        key.ok_or_else(|| KeyError::Unavailable(format!("this node has no key {name}")))
    }

    async fn seal_under(
        &self,
        key: &Key,
        binding: &Binding<'_>,
        secret: &[u8],
    ) -> Result<Vec<u8>, KeyError> {
        if secret.len() > SECRET_BYTES_MAX {
            return Err(KeyError::TooLarge { bytes: secret.len() });
        }
        if matches!(key.provider, Provider::Plaintext) {
            return Ok(plaintext::write(binding, secret));
        }
        let fresh = key.fresh(binding).await;
        let (data_key, wrapped_key) = fresh.map_err(|error| self.key_error(binding, error))?;
        let wrapped = Wrapped {
            provider: key.provider().envelope_byte,
            key_id: key.id().as_bytes(),
            wrapped_key: &wrapped_key,
        };
        let sealed = Envelope::seal(&wrapped, &data_key, &binding.bytes(), secret, aead::encrypt)
            .map_err(|error| KeyError::Unavailable(error.to_string()))?;
        self.keep(key, binding, &wrapped_key, data_key);
        Ok(sealed)
    }

    /// Parses an envelope and finds the key that encrypted it.
    fn parse<'e>(
        &self,
        binding: &Binding<'_>,
        envelope: &'e [u8],
    ) -> Result<(&Key, Envelope<'e>), KeyError> {
        let keys = &self.0.keys;
        let parsed =
            Envelope::parse(envelope).map_err(|fault| decrypt_error(binding, fault.to_string()))?;
        if let Some(key) = self.position(&name_of(&parsed)).and_then(|at| keys.get(at)) {
            return Ok((key, parsed));
        }
        if keys.iter().all(|key| matches!(key.provider, Provider::Plaintext)) {
            let reason =
                "it is encrypted, but encryption is disabled on this node; configure its key";
            return Err(decrypt_error(binding, reason.to_owned()));
        }
        Err(KeyError::WrongKey {
            kind: binding.kind.name(),
            record: binding.record.to_owned(),
            sealed_with: name_of(&parsed),
            have: self.key_names().join(", "),
        })
    }

    fn key_error(&self, binding: &Binding<'_>, error: ProviderError) -> KeyError {
        match error {
            ProviderError::Unavailable(reason) | ProviderError::Denied(reason) => {
                KeyError::Unavailable(reason)
            }
            ProviderError::Rejected(reason) => decrypt_error(binding, reason),
        }
    }

    fn open_plaintext(
        &self,
        binding: &Binding<'_>,
        blob: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, KeyError> {
        if !self.0.keys.iter().any(|key| matches!(key.provider, Provider::Plaintext)) {
            let reason = "it is not encrypted, but this node requires encryption; it may have been tampered with";
            return Err(decrypt_error(binding, reason.to_owned()));
        }
        plaintext::read(binding, blob).map_err(|reason| decrypt_error(binding, reason.to_owned()))
    }
}

/// Returns the name of the key that encrypted an envelope, or `None` if the envelope is malformed.
pub fn sealed_with(envelope: &[u8]) -> Option<String> {
    if plaintext::is_plaintext(envelope) {
        return Some(PLAINTEXT.to_owned());
    }
    Envelope::parse(envelope).ok().map(|parsed| name_of(&parsed))
}

fn decrypt_error(binding: &Binding<'_>, reason: String) -> KeyError {
    KeyError::Rejected { kind: binding.kind.name(), record: binding.record.to_owned(), reason }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Keyring")
            .field("sealing", &self.sealing_key())
            .field("keys", &self.key_names())
            .finish()
    }
}
