//! Tells a new device how to reach the gateway: in a join string, or in the response to its enrollment.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use peat_gateway_api_types::join::Join;
use peat_gateway_api_types::{MeshGateway, SecretText};
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::query;
use peat_gateway_state::record::Formation;

use super::Formations;
use crate::enrollment::Enrolled;
use crate::enrollment::tokens::CreatedToken;
use crate::{Error, Reply};

/// Maximum number of cached identities. At the limit, an arbitrary one is evicted.
const IDENTITIES_MAX: usize = 10_000;

/// What a device needs from a formation's genesis to connect.
#[derive(Clone)]
struct Identity {
    /// The gateway's endpoint ID.
    gateway_id: String,
    device_app_id: String,
}

/// Identities by mesh ID and revision of the formation.
type ByFormation = HashMap<(String, u64), Identity>;

/// Spares each enrollment from decrypting the genesis. A rotation gives the formation a new revision.
#[derive(Default)]
pub(super) struct Identities(Mutex<ByFormation>);

impl Identities {
    fn lock(&self) -> MutexGuard<'_, ByFormation> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Formations {
    /// Returns the join string for a token that was just created. The token is usable without one, so a failure
    /// is only logged.
    pub async fn join_string(&self, created: &Reply<CreatedToken>) -> Option<SecretText> {
        let CreatedToken { token, secret } = &created.value;
        let secret = secret.as_ref()?;
        let org = &token.org_id;
        let app = &token.app_id;
        let join = async {
            let formation = self.formation_since(created.index, org, app).await?;
            self.ports.wait_for(&formation).await;
            let gateway = self.mesh_gateway(&formation).await?;
            let token = SecretText::new(secret.as_str());
            Ok::<_, Error>(Join { mesh_id: formation.mesh_id, gateway, token })
        };
        match join.await {
            Ok(join) => (!join.gateway.mesh_addresses.is_empty()).then(|| join.encode()),
            Err(error) => {
                tracing::warn!(%org, %app, %error, "failed to build the join string of a new token");
                None
            }
        }
    }

    /// Returns how a device that was just admitted connects to the gateway. Its certificate is usable without
    /// this, so a failure is only logged.
    pub async fn gateway_for(&self, enrolled: &Enrolled, index: u64) -> Option<MeshGateway> {
        let org = &enrolled.certificate.org_id;
        let app = &enrolled.certificate.app_id;
        let gateway =
            async { self.mesh_gateway(&self.formation_since(index, org, app).await?).await };
        let log = |error: &Error| {
            tracing::warn!(%org, %app, %error, "failed to find the gateway's identity for an enrolled device");
        };
        gateway.await.inspect_err(log).ok()
    }

    async fn formation_since(
        &self,
        index: u64,
        org: &OrgId,
        app: &AppId,
    ) -> Result<Formation, Error> {
        let snapshot = self.store.read_since(index).await?;
        query::formation(snapshot.reader(), org, app)?
            .ok_or_else(|| Error::not_found("formation", app.as_str()))
    }

    async fn mesh_gateway(&self, formation: &Formation) -> Result<MeshGateway, Error> {
        let key = (formation.mesh_id.clone(), formation.revision);
        let cached = self.identities.lock().get(&key).cloned();
        let Identity { gateway_id, device_app_id } = match cached {
            Some(identity) => identity,
            None => {
                let identity = self.derive_identity(formation).await?;
                let mut identities = self.identities.lock();
                if identities.len() >= IDENTITIES_MAX {
                    identities.extract_if(|_, _| true).next();
                }
                identities.insert(key, identity.clone());
                identity
            }
        };
        Ok(MeshGateway { gateway_id, device_app_id, mesh_addresses: self.addresses_of(formation) })
    }

    async fn derive_identity(&self, formation: &Formation) -> Result<Identity, Error> {
        let snapshot = self.store.read_local().await?;
        let (_, genesis) =
            self.decrypt_genesis(snapshot, &formation.org_id, &formation.app_id).await?.value;
        let id = self.endpoint_in(formation, &genesis).await?;
        Ok(Identity { gateway_id: id.to_string(), device_app_id: genesis.mesh_name().to_owned() })
    }
}
