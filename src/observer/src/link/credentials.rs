//! The secrets with which a formation's links authenticate, and which device has which during a rotation.
//!
//! A dialed peer receives the response to a challenge of its choice. Anyone with the previous secret can pose as a
//! device whose key is derived from it, so a device is never dialed with the new secret before it has used that itself.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use peat_gateway_mesh::endpoint::{Acceptor, MeshEndpoint};
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_mesh::previous_secret::PreviousSecret;

/// A formation's endpoint and keys. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Credentials {
    pub(crate) endpoint: MeshEndpoint,
    key: Arc<FormationKey>,
    previous: Option<Arc<PreviousSecret>>,
    /// See [`peat_gateway_state::record::Rotation::secret_generation`].
    pub(crate) generation: u64,
    /// The known devices that haven't used the current secret.
    unmoved: Arc<Mutex<HashSet<EndpointId>>>,
}

impl Credentials {
    pub(crate) fn new(
        endpoint: MeshEndpoint,
        key: FormationKey,
        previous: Option<PreviousSecret>,
        generation: u64,
    ) -> Self {
        let key = Arc::new(key);
        let previous = previous.map(Arc::new);
        Self { endpoint, key, previous, generation, unmoved: Arc::default() }
    }

    /// Returns an acceptor for all of the formation's secrets.
    pub(crate) fn acceptor(&self) -> Acceptor {
        let acceptor = self.endpoint.acceptor((*self.key).clone());
        match &self.previous {
            Some(previous) => acceptor.with_previous_secret(previous.clone()),
            None => acceptor,
        }
    }

    /// Returns the endpoint and key with which to dial a device; `None` if its secret has ended.
    pub(crate) fn for_dialing(&self, peer: EndpointId) -> Option<(&MeshEndpoint, &FormationKey)> {
        if !self.unmoved().contains(&peer) {
            return Some((&self.endpoint, &self.key));
        }
        let previous = self.previous.as_ref()?;
        Some((previous.endpoint().unwrap_or(&self.endpoint), previous.key()?))
    }

    /// Whether the previous secret is still accepted.
    pub(crate) fn is_rotating(&self) -> bool {
        self.previous.as_ref().is_some_and(|previous| previous.key().is_some())
    }

    /// Records which secret a device has.
    pub(crate) fn record(&self, peer: EndpointId, has_previous: bool) {
        if has_previous {
            self.unmoved().insert(peer)
        } else {
            self.unmoved().remove(&peer)
        };
    }

    /// Returns the generation of a connected device's secret, if it has the current one after a rotation.
    pub(crate) fn generation_of(&self, peer: EndpointId) -> Option<u64> {
        (self.generation > 0 && !self.unmoved().contains(&peer)).then_some(self.generation)
    }

    /// Closes the endpoints.
    pub(crate) async fn close(&self) {
        let other = self.previous.as_ref().and_then(|previous| previous.endpoint());
        tokio::join!(self.endpoint.close(), async {
            if let Some(other) = other {
                other.close().await;
            }
        });
    }

    fn unmoved(&self) -> MutexGuard<'_, HashSet<EndpointId>> {
        self.unmoved.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
