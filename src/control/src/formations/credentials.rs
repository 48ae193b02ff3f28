//! A formation's shared key: importing it, exporting it, and deriving device keys from it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_cdc::sinks::credentials::SecretText;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::identity::{EndpointId, endpoint_id};
use peat_gateway_state::Command;
use peat_gateway_state::command::ExportCredentials;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::record::Formation;
use zeroize::Zeroizing;

use super::Formations;
use crate::access::{Operation, Resource, authorize};
use crate::genesis::decrypt_genesis;
use crate::{Call, Error, Reply, Snapshot, app_id, org_id};

/// The device configuration of an existing peat-node mesh.
#[derive(Clone, Debug)]
pub struct SharedKey {
    /// `PEAT_NODE_SHARED_KEY`: standard base64.
    pub key: SecretText,
    /// `PEAT_NODE_APP_ID`, if it differs from the formation's ID.
    pub device_app_id: Option<String>,
}

impl SharedKey {
    /// Sets this key on a new genesis. Errors never include the key.
    pub(super) fn apply(&self, genesis: Genesis) -> Result<Genesis, Error> {
        let invalid = |detail: String| Error::field("invalid_shared_key", "/shared_key", detail);
        let key = STANDARD.decode(self.key.expose().trim()).map_err(|_| {
            invalid(
                "the shared key is not base64; use the value of PEAT_NODE_SHARED_KEY".to_owned(),
            )
        })?;
        genesis.with_shared_key(Zeroizing::new(key)).map_err(|error| invalid(error.to_string()))
    }
}

/// The credentials that a device needs to join a mesh. Secret, so it doesn't implement `Debug`.
pub struct MeshCredentials {
    /// The ID of the mesh that these credentials grant access to.
    pub mesh_id: String,
    /// The gateway's endpoint ID in the mesh, which devices need to enroll over the mesh. Not secret.
    pub gateway_id: EndpointId,
    /// The mesh credentials in the format that devices read, in standard base64.
    pub credentials: Zeroizing<String>,
    /// The app ID with which devices authenticate.
    pub device_app_id: String,
    /// The key that devices share, in standard base64.
    pub shared_key: Zeroizing<String>,
    /// The addresses at which devices reach the gateway, as `host:port`. Empty if unknown.
    pub mesh_addresses: Vec<String>,
}

impl Formations {
    /// Returns the credentials for joining the formation's mesh, after committing an audit entry that
    /// identifies the caller.
    ///
    /// # Errors
    /// `not_found`; `key_provider_unavailable` if the genesis can't currently be decrypted.
    pub async fn export_credentials(
        &self,
        call: &Call,
        org: &str,
        app: &str,
    ) -> Result<Reply<MeshCredentials>, Error> {
        authorize(&call.caller, Operation::ExportCredentials, Resource::Formation(org, app))?;
        let org_key = org_id(org)?;
        let app_key = app_id(app)?;
        let snapshot = self.store.read(call).await?;
        let Reply { value: (formation, genesis), index } =
            self.decrypt_genesis(snapshot, &org_key, &app_key).await?;
        let shared_key = genesis.shared_key();
        let gateway_id = self.endpoint_in(&formation, &genesis).await?;
        let command =
            Command::ExportCredentials(ExportCredentials { org_id: org_key, app_id: app_key });
        // Until the upgrade is finished, the export is recorded only in the node's log.
        let index = if command.minimum_version() <= self.store.cluster_version() {
            self.store.propose(call, command).await?.index
        } else {
            index
        };
        tracing::info!(
            principal = call.caller.name(),
            source = call.source,
            request_id = call.request_id,
            organization = org,
            formation = app,
            "exported mesh credentials"
        );
        self.ports.wait_for(&formation).await;
        let value = MeshCredentials {
            mesh_addresses: self.addresses_of(&formation),
            mesh_id: formation.mesh_id,
            gateway_id,
            credentials: Zeroizing::new(STANDARD.encode(&*genesis.credentials().encode())),
            device_app_id: genesis.mesh_name().to_owned(),
            shared_key: Zeroizing::new(STANDARD.encode(&*shared_key)),
        };
        Ok(Reply { value, index })
    }

    /// Returns the gateway's endpoint ID in the formation's mesh. It is public, so this isn't a credential export.
    ///
    /// # Errors
    /// `not_found`, `key_provider_unavailable`.
    pub async fn gateway_id(
        &self,
        call: &Call,
        org: &str,
        app: &str,
    ) -> Result<Reply<EndpointId>, Error> {
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        let snapshot = self.store.read(call).await?;
        let Reply { value: (formation, genesis), index } =
            self.decrypt_genesis(snapshot, &org_id(org)?, &app_id(app)?).await?;
        Ok(Reply { value: self.endpoint_in(&formation, &genesis).await?, index })
    }

    pub(super) async fn endpoint_in(
        &self,
        formation: &Formation,
        genesis: &Genesis,
    ) -> Result<EndpointId, Error> {
        Ok(if formation.uses_shared_port() {
            self.shared_port_identity().await?.public()
        } else {
            endpoint_id(&genesis.shared_key(), &self.mesh_node_name)
        })
    }

    /// Returns the public key of the device with this node name, as peat-node derives it from the shared key.
    ///
    /// # Errors
    /// `not_found`, `key_provider_unavailable`.
    pub async fn derive_device_key(
        &self,
        call: &Call,
        ids: (&str, &str),
        node_name: &str,
    ) -> Result<PublicKey, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::IssueCertificate, Resource::Formation(org, app))?;
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        let (_, genesis) =
            self.decrypt_genesis(snapshot, &org_id(org)?, &app_id(app)?).await?.value;
        Ok(PublicKey(*endpoint_id(&genesis.shared_key(), node_name).as_bytes()))
    }

    pub(super) async fn decrypt_genesis(
        &self,
        snapshot: Snapshot,
        org: &OrgId,
        app: &AppId,
    ) -> Result<Reply<(Formation, Genesis)>, Error> {
        decrypt_genesis(&self.keyring, snapshot, org, app).await
    }
}
