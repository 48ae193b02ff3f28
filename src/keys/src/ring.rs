//! All keys that this node can use.
//!
//! ```text
//!   configuration ──► keys: [ vault:transit/peat, local:83f1… ]      every one of them opens
//!                                                     ▲
//!   cluster's key check, sealed with local:83f1… ─────┘              this one seals
//! ```
//!
//! Nodes get a new key one after another, and no node may seal with the key before all nodes have
//! it. So the cluster, not the configuration, chooses the sealing key: the key under which the key
//! check is sealed.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use prometheus::Registry;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use super::cache::{DATA_KEY_AGE_MAX, DataKey, DataKeys, Id};
use super::envelope::{Envelope, EnvelopeV1, Fault, NONCE_BYTES, Wrapped};
use super::guard::{Guard, Metrics};
use super::key::{Key, PLAINTEXT, Provider, name_of, provider_name};
#[cfg(feature = "aws-kms")]
use super::kms::KmsKey;
use super::local::{Kek, Local};
#[cfg(feature = "vault")]
use super::transit::TransitKey;
use super::trouble::Trouble;
use super::{Binding, KeyError, SECRET_BYTES_MAX, plaintext};

/// One key, as the configuration gives it.
pub enum KeySource {
    /// Seals nothing. For experiments only: secrets are unencrypted on every disk.
    Plaintext,
    /// A key-encryption key on this node.
    Local(Kek),
    /// A key of Vault's or OpenBao's Transit engine.
    #[cfg(feature = "vault")]
    Vault(TransitKey),
    /// A key of AWS KMS.
    #[cfg(feature = "aws-kms")]
    AwsKms(KmsKey),
}

impl KeySource {
    /// The provider's name.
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

/// Seals and opens secrets with this node's keys. Cheap to clone; `Debug` shows the names of keys
/// only.
#[derive(Clone)]
pub struct Keyring(Arc<Ring>);

struct Ring {
    /// Never empty. The first key is the configuration's choice for sealing.
    keys: Vec<Key>,
    /// The position of the key that seals new secrets.
    sealing: AtomicUsize,
    data_keys: DataKeys,
    metrics: Metrics,
}

impl Keyring {
    /// Returns a ring of keys; until [`Keyring::activate`] says otherwise the first one seals.
    ///
    /// # Panics
    /// `sources` is empty.
    pub fn new(sources: Vec<KeySource>) -> Self {
        assert!(!sources.is_empty(), "a ring has at least one key");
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
                id => format!("{}:{id}", key.provider().0),
            };
            // A key can be given twice, as when an old setting was left beside its successor.
            if keys.iter().any(|known| known.name == key.name) {
                continue;
            }
            key.guard = remote.then(|| Guard::new(key.name.clone(), metrics.clone()));
            keys.push(key);
        }
        let data_keys = DataKeys::new(metrics.data_keys.clone());
        Self(Arc::new(Ring { keys, sealing: AtomicUsize::new(0), data_keys, metrics }))
    }

    /// Returns a ring that wraps data keys with one key-encryption key on this node.
    pub fn local(kek: Kek) -> Self {
        Self::new(vec![KeySource::Local(kek)])
    }

    /// Returns a ring that seals nothing. For experiments only: secrets are unencrypted on every
    /// disk.
    pub fn plaintext() -> Self {
        Self::new(vec![KeySource::Plaintext])
    }

    /// Returns the name of the key that seals: `plaintext`, or provider and id as in `local:83f1…`. It says
    /// nothing about the key itself.
    pub fn sealing_key(&self) -> &str {
        &self.sealing().name
    }

    /// Returns the names of all keys; the first is the configuration's choice for sealing.
    pub fn key_names(&self) -> Vec<String> {
        self.0.keys.iter().map(|key| key.name.clone()).collect()
    }

    /// Returns what is wrong with key providers, a sentence each.
    pub fn problems(&self) -> Vec<String> {
        let guards = self.0.keys.iter().filter_map(|key| key.guard.as_ref());
        guards.filter_map(Guard::problem).collect()
    }

    /// Whether any key's provider is asked over the network.
    pub fn asks_others(&self) -> bool {
        self.0.keys.iter().any(|key| key.guard.is_some())
    }

    /// Registers the metrics of key providers, if any provider is remote.
    pub fn register(&self, registry: &Registry) {
        if self.asks_others() {
            self.0.metrics.register(registry);
        }
    }

    /// Makes the key that sealed the cluster's key check the sealing key; returns `false` if this
    /// ring lacks that key.
    pub fn activate(&self, key_check: &[u8]) -> bool {
        let name = sealed_with(key_check);
        let Some(at) = self.0.keys.iter().position(|key| Some(&key.name) == name.as_ref()) else {
            return false;
        };
        self.0.sealing.store(at, Ordering::Relaxed);
        if let Ok(parsed) = Envelope::parse(key_check) {
            self.sealing().saw(parsed.wrapped_key);
        }
        true
    }

    /// Seals a secret under a fresh data key.
    ///
    /// # Errors
    /// `TooLarge`; `Unavailable` where the provider or the system's randomness doesn't answer.
    pub async fn seal(&self, binding: &Binding<'_>, secret: &[u8]) -> Result<Vec<u8>, KeyError> {
        self.seal_under(self.sealing(), binding, secret).await
    }

    /// Seals a secret with the named key instead of the current sealing key.
    ///
    /// # Errors
    /// As [`Keyring::seal`]; `Unavailable` also where this ring has no such key.
    pub async fn seal_with(
        &self,
        name: &str,
        binding: &Binding<'_>,
        secret: &[u8],
    ) -> Result<Vec<u8>, KeyError> {
        self.seal_under(self.named(name)?, binding, secret).await
    }

    /// Has the provider of a key make a new version of it.
    ///
    /// # Errors
    /// `Unavailable` where the provider doesn't answer, or makes no new version.
    pub async fn rotate(&self, name: &str) -> Result<(), KeyError> {
        self.named(name)?.rotate().await.map_err(|trouble| match trouble {
            Trouble::Unavailable(reason) | Trouble::Refused(reason) | Trouble::Denied(reason) => {
                KeyError::Unavailable(reason)
            }
        })
    }

    /// Opens a sealed secret.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub async fn open(
        &self,
        binding: &Binding<'_>,
        envelope: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, KeyError> {
        if plaintext::is_clear(envelope) {
            return self.open_clear(binding, envelope);
        }
        let (key, parsed) = self.parse(binding, envelope)?;
        let data_key = self.data_key(key, binding, &parsed, DATA_KEY_AGE_MAX).await?;
        parsed
            .decrypt(&data_key, &binding.bytes())
            .map_err(|fault| refused(binding, fault.to_string()))
    }

    /// Re-wraps a secret under the newest version of the sealing key; `None` if the secret already
    /// uses that version.
    ///
    /// The secret is opened first, and the new wrap is verified by unwrapping. So an unreadable
    /// secret is never passed on, and a readable secret stays readable.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub async fn rewrap(
        &self,
        binding: &Binding<'_>,
        envelope: &[u8],
    ) -> Result<Option<Vec<u8>>, KeyError> {
        let to = self.sealing();
        if matches!(to.provider, Provider::Plaintext) || plaintext::is_clear(envelope) {
            if sealed_with(envelope).as_ref() == Some(&to.name) {
                return Ok(None);
            }
            let secret = self.open(binding, envelope).await?;
            return self.seal_under(to, binding, &secret).await.map(Some);
        }
        let (from, parsed) = self.parse(binding, envelope)?;
        if from.name == to.name && to.is_newest(parsed.wrapped_key) {
            return Ok(None);
        }
        let data_key = self.data_key(from, binding, &parsed, DATA_KEY_AGE_MAX).await?;
        parsed
            .decrypt(&data_key, &binding.bytes())
            .map_err(|fault| refused(binding, fault.to_string()))?;
        let trouble = |trouble| self.trouble(binding, trouble);
        let wrapped_key = to.wrap(binding, &data_key).await.map_err(trouble)?;
        let rewrapped = Envelope {
            provider: to.provider().1,
            key_id: to.id().as_bytes(),
            wrapped_key: &wrapped_key,
            ..parsed
        };
        let again = to.unwrap(binding, &rewrapped).await.map_err(trouble)?;
        if !bool::from(again.as_slice().ct_eq(data_key.as_slice())) {
            return Err(refused(binding, Fault::Commitment.to_string()));
        }
        self.keep(to, binding, &wrapped_key, again);
        Ok(Some(rewrapped.encode()))
    }

    /// Caches an envelope's data key, refreshing it at half its allowed age, so that opening the
    /// envelope never waits for the provider.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub async fn keep_warm(&self, binding: &Binding<'_>, envelope: &[u8]) -> Result<(), KeyError> {
        if plaintext::is_clear(envelope) {
            return Ok(());
        }
        let (key, parsed) = self.parse(binding, envelope)?;
        if key.guard.is_some() {
            self.data_key(key, binding, &parsed, DATA_KEY_AGE_MAX / 2).await?;
        }
        Ok(())
    }

    /// Asks the provider to unwrap an envelope's data key, bypassing the cache.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub(super) async fn probe(
        &self,
        binding: &Binding<'_>,
        envelope: &[u8],
    ) -> Result<(), KeyError> {
        self.0.data_keys.forget_old();
        if plaintext::is_clear(envelope) {
            return Ok(());
        }
        let (key, parsed) = self.parse(binding, envelope)?;
        let opened = key.unwrap(binding, &parsed).await;
        let data_key = opened.map_err(|trouble| self.trouble(binding, trouble))?;
        self.keep(key, binding, parsed.wrapped_key, data_key);
        Ok(())
    }

    /// Keeps this node logged in at all providers, so that an idle login doesn't expire. Failed
    /// logins are among [`Keyring::problems`].
    pub(super) async fn stay_logged_in(&self) {
        for key in &self.0.keys {
            drop(key.stay_logged_in().await);
        }
    }

    /// Opens an envelope of version 1, as the earlier single-node gateway wrote it.
    ///
    /// Such an envelope is bound to nothing, so only an import may call this, on data that an
    /// operator brought from that gateway's own store; `record` is for the error's text.
    /// [`Keyring::open`] never falls back to this format.
    ///
    /// # Errors
    /// `Refused` for anything but a version 1 envelope under one of this ring's keys; `Unavailable` where its provider
    /// doesn't answer.
    pub async fn open_v1(
        &self,
        record: &str,
        envelope: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, KeyError> {
        let (kind, record) = ("version 1 secret", record.to_owned());
        let refused = |reason| KeyError::Refused { kind, record: record.clone(), reason };
        let parsed = EnvelopeV1::parse(envelope).map_err(|fault| refused(fault.to_string()))?;
        let provider = parsed.provider();
        let mut failure = refused(format!(
            "this node has no key of the provider that sealed it: {}",
            provider_name(provider)
        ));
        for key in self.0.keys.iter().filter(|key| key.provider().1 == provider) {
            // A version 1 envelope doesn't name its key, so all are tried.
            match key.unwrap_v1(parsed.wrapped_key).await {
                Ok(data_key) => {
                    return parsed.decrypt(&data_key).map_err(|fault| refused(fault.to_string()));
                }
                Err(Trouble::Unavailable(reason) | Trouble::Denied(reason)) => {
                    failure = KeyError::Unavailable(reason);
                }
                // A provider that doesn't answer may have the right key, so its error is kept.
                Err(Trouble::Refused(_)) if matches!(failure, KeyError::Unavailable(_)) => {}
                Err(Trouble::Refused(reason)) => failure = refused(reason),
            }
        }
        Err(failure)
    }

    fn sealing(&self) -> &Key {
        let at = self.0.sealing.load(Ordering::Relaxed);
        self.0.keys.get(at).expect("only positions of keys are stored")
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
        let (data_key, wrapped_key) = fresh.map_err(|trouble| self.trouble(binding, trouble))?;
        let mut nonce = [0; NONCE_BYTES];
        getrandom::fill(&mut nonce).map_err(|error| KeyError::Unavailable(error.to_string()))?;
        let wrapped = Wrapped {
            provider: key.provider().1,
            key_id: key.id().as_bytes(),
            wrapped_key: &wrapped_key,
        };
        let sealed = Envelope::seal(&wrapped, &data_key, &nonce, &binding.bytes(), secret);
        self.keep(key, binding, &wrapped_key, data_key);
        Ok(sealed)
    }

    /// Takes an envelope apart and finds the key that sealed it.
    fn parse<'e>(
        &self,
        binding: &Binding<'_>,
        envelope: &'e [u8],
    ) -> Result<(&Key, Envelope<'e>), KeyError> {
        let keys = &self.0.keys;
        let parsed =
            Envelope::parse(envelope).map_err(|fault| refused(binding, fault.to_string()))?;
        if let Some(key) = keys.iter().find(|key| key.has_sealed(&parsed)) {
            return Ok((key, parsed));
        }
        if keys.iter().all(|key| matches!(key.provider, Provider::Plaintext)) {
            let reason = "it is sealed, but this node was told to seal nothing; set its key";
            return Err(refused(binding, reason.to_owned()));
        }
        Err(KeyError::WrongKey {
            kind: binding.kind.name(),
            record: binding.record.to_owned(),
            sealed_with: name_of(&parsed),
            have: self.key_names().join(", "),
        })
    }

    /// Returns an envelope's data key from the cache or else the provider. While the provider
    /// doesn't answer, an expired cache entry is used.
    async fn data_key(
        &self,
        key: &Key,
        binding: &Binding<'_>,
        envelope: &Envelope<'_>,
        age_max: Duration,
    ) -> Result<DataKey, KeyError> {
        let Ring { data_keys, metrics, .. } = self.0.as_ref();
        let remote = key.guard.is_some();
        let id = id(key, binding, envelope.wrapped_key);
        if let Some(data_key) = remote.then(|| data_keys.get(&id, age_max)).flatten() {
            metrics.data_keys_used.inc();
            return Ok(data_key);
        }
        match key.unwrap(binding, envelope).await {
            Ok(data_key) => {
                self.keep(key, binding, envelope.wrapped_key, data_key.clone());
                Ok(data_key)
            }
            Err(trouble) => {
                if let Some(data_key) = data_keys.during(&trouble, &id) {
                    metrics.data_keys_used.inc();
                    return Ok(data_key);
                }
                Err(self.trouble(binding, trouble))
            }
        }
    }

    /// Caches a data key if its provider is remote.
    fn keep(&self, key: &Key, binding: &Binding<'_>, wrapped_key: &[u8], data_key: DataKey) {
        if key.guard.is_some() {
            self.0.data_keys.keep(id(key, binding, wrapped_key), data_key);
        }
    }

    fn trouble(&self, binding: &Binding<'_>, trouble: Trouble) -> KeyError {
        match trouble {
            Trouble::Unavailable(reason) | Trouble::Denied(reason) => KeyError::Unavailable(reason),
            Trouble::Refused(reason) => refused(binding, reason),
        }
    }

    fn open_clear(
        &self,
        binding: &Binding<'_>,
        blob: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, KeyError> {
        if !self.0.keys.iter().any(|key| matches!(key.provider, Provider::Plaintext)) {
            let reason =
                "it isn't sealed at all, but this node was told to seal; it may have been planted";
            return Err(refused(binding, reason.to_owned()));
        }
        plaintext::read(binding, blob).map_err(|reason| refused(binding, reason.to_owned()))
    }
}

/// Returns the name of the key that sealed an envelope; `None` for malformed bytes.
pub fn sealed_with(envelope: &[u8]) -> Option<String> {
    if plaintext::is_clear(envelope) {
        return Some(PLAINTEXT.to_owned());
    }
    Envelope::parse(envelope).ok().map(|parsed| name_of(&parsed))
}

fn refused(binding: &Binding<'_>, reason: String) -> KeyError {
    KeyError::Refused { kind: binding.kind.name(), record: binding.record.to_owned(), reason }
}

fn id(key: &Key, binding: &Binding<'_>, wrapped_key: &[u8]) -> Id {
    let mut hasher = Sha256::new();
    for part in [key.name.as_bytes(), &binding.bytes(), wrapped_key] {
        hasher.update((part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    hasher.finalize().into()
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
