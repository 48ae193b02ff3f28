//! Serves the devices that still have a formation's previous secret, on the same port as the others (ADR 0065).
//!
//! A member's endpoint ID is derived from the secret, so these devices expect the previous ID. QUIC clients of this
//! protocol don't say which ID they expect. The acceptor therefore guesses by the device's address, and tries the other
//! ID when a device rejects the guess. Devices redial after a failure.
//!
//! Each ID accepts only its own secret. Any holder of the previous secret can pose as the previous ID, and could
//! otherwise relay the response of a device that has the new one.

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
    /// Presents the previous ID. `None` if the ID doesn't depend on the secret.
    identity: Option<Arc<ServerConfig>>,
    /// Has the previous ID on a port of its own, for dialing.
    endpoint: Option<MeshEndpoint>,
    /// Whether to present the previous ID, by socket. Port 0 stands for a host's other ports.
    guesses: Mutex<HashMap<SocketAddr, bool>>,
}

impl PreviousSecret {
    /// Accepts a second key on an endpoint whose ID doesn't depend on the secret.
    #[must_use]
    pub fn with_same_id(key: FormationKey) -> Self {
        Self { key: Some(key), identity: None, endpoint: None, guesses: Mutex::default() }
    }

    /// Serves the previous endpoint ID, which dials from a free port of `ip`. Without `key`, it only enrolls.
    ///
    /// # Errors
    /// No port is free.
    pub async fn with_own_id(
        secret: SecretKey,
        key: Option<FormationKey>,
        ip: IpAddr,
    ) -> Result<Self, BindError> {
        let ip = if key.is_some() || ip.is_ipv6() { ip } else { Ipv4Addr::LOCALHOST.into() };
        let endpoint = MeshEndpoint::bind(secret, SocketAddr::new(ip, 0)).await?;
        let alpns = vec![SYNC_ALPN.to_vec(), ENROLL_ALPN.to_vec()];
        let identity = Arc::new(endpoint.quic().create_server_config_builder(alpns).build());
        if key.is_none() {
            endpoint.close().await;
        }
        let endpoint = key.is_some().then_some(endpoint);
        Ok(Self { key, identity: Some(identity), endpoint, guesses: Mutex::default() })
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

    /// Returns the configuration of the previous ID, if a device at this address probably expects it.
    pub(crate) fn guess(&self, from: SocketAddr) -> Option<Arc<ServerConfig>> {
        let guesses = self.guesses();
        let known = guesses.get(&from).or_else(|| guesses.get(&SocketAddr::new(from.ip(), 0)));
        self.identity.clone().filter(|_| known.copied().unwrap_or_else(|| self.key.is_some()))
    }

    /// Records whether a device accepted the ID that was presented.
    pub(crate) fn record(&self, from: SocketAddr, was_previous: bool, is_accepted: bool) {
        let mut guesses = self.guesses();
        if guesses.len() >= GUESSES_MAX {
            guesses.clear();
        }
        guesses.insert(from, was_previous == is_accepted);
        if !is_accepted {
            // The next attempt may come from another port.
            guesses.insert(SocketAddr::new(from.ip(), 0), !was_previous);
        }
    }

    /// Returns the key that the current ID accepts besides its own.
    pub(crate) fn key_for_current_id(&self) -> Option<&FormationKey> {
        self.key.as_ref().filter(|_| self.identity.is_none())
    }

    fn guesses(&self) -> MutexGuard<'_, HashMap<SocketAddr, bool>> {
        self.guesses.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
