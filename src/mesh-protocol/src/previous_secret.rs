//! Serves the devices that still have a formation's previous secret, on the same port as the others (ADR 0065).
//!
//! A member's endpoint ID is derived from the secret, so these devices expect the previous ID. QUIC clients of this
//! protocol don't say which ID they expect. The acceptor therefore guesses by the device's address, and tries the next
//! ID when a device rejects the guess. Devices redial after a failure.
//!
//! Each ID accepts only its own secret. Any holder of the previous secret can pose as the previous ID, and could
//! otherwise relay the response of a device that has the new one.
//!
//! An emergency during a rotation ends two secrets. A device can have either, and renews only at the ID that it expects,
//! so both IDs are presented.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use iroh::SecretKey;
use iroh::endpoint::ServerConfig;

use crate::endpoint::mesh_endpoint::{BindError, MeshEndpoint, SYNC_ALPN};
use crate::enrollment::ENROLL_ALPN;
use crate::formation_key::FormationKey;

/// Maximum number of addresses whose ID is remembered. At the limit, all are forgotten.
const GUESSES_MAX: usize = 16_384;

/// What an [`crate::endpoint::Acceptor`] needs to serve the previous secret.
#[derive(Debug)]
pub struct PreviousSecret {
    /// `None` once the secret has ended. Its devices can then only renew their certificates.
    key: Option<FormationKey>,
    /// Present the former IDs, newest first. Empty if the ID doesn't depend on the secret.
    identities: Vec<Arc<ServerConfig>>,
    /// Has the previous ID on a port of its own, for dialing.
    endpoint: Option<MeshEndpoint>,
    /// The [`Guess::age`] to present, by socket. Port 0 stands for a host's other ports.
    guesses: Mutex<HashMap<SocketAddr, usize>>,
}

/// The ID that a device probably expects.
pub(crate) struct Guess {
    /// 0 for the current ID, 1 for the previous one, and so on.
    age: usize,
    /// Presents the ID, unless it is the current one.
    pub(crate) identity: Option<Arc<ServerConfig>>,
}

impl PreviousSecret {
    /// Accepts a second key on an endpoint whose ID doesn't depend on the secret.
    #[must_use]
    pub fn with_same_id(key: FormationKey) -> Self {
        Self { key: Some(key), identities: Vec::new(), endpoint: None, guesses: Mutex::default() }
    }

    /// Serves the previous endpoint ID, which dials from a free port of `ip`.
    ///
    /// # Errors
    /// No port is free.
    pub async fn with_own_id(
        secret: SecretKey,
        key: FormationKey,
        ip: IpAddr,
    ) -> Result<Self, BindError> {
        let endpoint = MeshEndpoint::bind(secret, SocketAddr::new(ip, 0)).await?;
        let identities = vec![identity_of(&endpoint)];
        Ok(Self { key: Some(key), identities, endpoint: Some(endpoint), guesses: Mutex::default() })
    }

    /// Serves the endpoint IDs of secrets that have ended, newest first, at which devices can only enroll.
    ///
    /// # Errors
    /// No port is free.
    pub async fn ended(secrets: Vec<SecretKey>, ip: IpAddr) -> Result<Self, BindError> {
        let ip = if ip.is_ipv6() { ip } else { Ipv4Addr::LOCALHOST.into() };
        let mut identities = Vec::new();
        for secret in secrets {
            let endpoint = MeshEndpoint::bind(secret, SocketAddr::new(ip, 0)).await?;
            identities.push(identity_of(&endpoint));
            endpoint.close().await;
        }
        Ok(Self { key: None, identities, endpoint: None, guesses: Mutex::default() })
    }

    /// Returns the previous key, while it is accepted.
    #[must_use]
    pub fn key(&self) -> Option<&FormationKey> {
        self.key.as_ref()
    }

    /// Returns the endpoint from which to dial with the previous key, if it isn't the formation's own.
    #[must_use]
    pub fn endpoint(&self) -> Option<&MeshEndpoint> {
        self.endpoint.as_ref()
    }

    /// Returns the ID to present to a device at this address.
    pub(crate) fn guess(&self, from: SocketAddr) -> Guess {
        let guesses = self.guesses();
        let known = guesses.get(&from).or_else(|| guesses.get(&SocketAddr::new(from.ip(), 0)));
        let age = known.copied().unwrap_or_else(|| self.key.is_some().into());
        let identity = age.checked_sub(1).and_then(|former| self.identities.get(former));
        Guess { age, identity: identity.cloned() }
    }

    /// Records whether a device accepted the ID that was presented.
    pub(crate) fn record(&self, from: SocketAddr, guess: &Guess, is_accepted: bool) {
        let mut guesses = self.guesses();
        if guesses.len() >= GUESSES_MAX {
            guesses.clear();
        }
        if is_accepted {
            guesses.insert(from, guess.age);
        } else {
            let next = (guess.age + 1) % (self.identities.len() + 1);
            guesses.insert(from, next);
            // The next attempt may come from another port.
            guesses.insert(SocketAddr::new(from.ip(), 0), next);
        }
    }

    /// Returns the key that the current ID accepts besides its own.
    pub(crate) fn key_for_current_id(&self) -> Option<&FormationKey> {
        self.key.as_ref().filter(|_| self.identities.is_empty())
    }

    fn guesses(&self) -> MutexGuard<'_, HashMap<SocketAddr, usize>> {
        self.guesses.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn identity_of(endpoint: &MeshEndpoint) -> Arc<ServerConfig> {
    let alpns = vec![SYNC_ALPN.to_vec(), ENROLL_ALPN.to_vec()];
    Arc::new(endpoint.quic().create_server_config_builder(alpns).build())
}
