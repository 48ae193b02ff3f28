//! Formations whose genesis comes from the single-node gateway.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_api_types::{FormationSpec, ImportedFormation, SecretText};
use peat_gateway_keys::KeyError;
use peat_gateway_keys::envelope::MAGIC;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_state::Command;
use peat_gateway_state::ids::{AppId, OrgId};
use zeroize::Zeroizing;

use super::Formations;
use super::create::check_new;
use crate::{Call, Error, seal_domain};

/// The lifetime of all certificates that the single-node gateway issued, in ms.
const VALIDITY_MS: u64 = 24 * 3600 * 1000;

impl Formations {
    /// Returns the command that creates an imported formation. Its ID may differ from the name in its genesis.
    pub(crate) async fn import_command(
        &self,
        call: &Call,
        org: &OrgId,
        given: ImportedFormation,
    ) -> Result<Command, Error> {
        let mut new = FormationSpec::default();
        new.app_id = Some(given.app_id);
        new.enrollment_policy = Some(given.enrollment_policy);
        new.shared_port = Some(given.shared_port);
        let enrollment = new.enrollment.get_or_insert_default();
        enrollment.certificate_validity_ms = Some(VALIDITY_MS);
        enrollment.shares_secret = Some(given.shares_secret);
        enrollment.adopts_certificates = Some(true);
        let app = check_new(&new)?;
        self.prepare_for_port(&mut new)?;
        let genesis = self.open_genesis(&app, &given.genesis).await?;
        // The old envelope isn't bound to its record, so this is what detects a swapped genesis.
        if genesis.mesh_id() != given.mesh_id {
            let why = format!("the genesis belongs to another mesh, {}", genesis.mesh_id());
            return Err(invalid(why));
        }
        let seal_domain = seal_domain(&self.store.read_linearizable(0).await?)?;
        self.creation(call, org, &app, &new, &genesis, seal_domain).await
    }

    /// Decodes a genesis that must be named after its formation.
    pub(super) async fn decode_genesis(
        &self,
        app: &AppId,
        given: &SecretText,
    ) -> Result<Genesis, Error> {
        let genesis = self.open_genesis(app, given).await?;
        if genesis.mesh_name() != app.as_str() {
            let name = genesis.mesh_name();
            let why =
                format!("the genesis belongs to mesh '{name}'; use that name as the formation ID");
            return Err(invalid(why));
        }
        Ok(genesis)
    }

    /// Decrypts and decodes a genesis. Errors never include the genesis.
    async fn open_genesis(&self, app: &AppId, given: &SecretText) -> Result<Genesis, Error> {
        let decoded = STANDARD
            .decode(given.expose().trim())
            .map(Zeroizing::new)
            .map_err(|_| invalid("the genesis is not base64".to_owned()))?;
        let encoded = if decoded.starts_with(MAGIC) {
            self.keyring.open_v1(app.as_str(), &decoded).await.map_err(|error| match error {
                KeyError::Unavailable(_) => error.into(),
                _ => invalid(error.to_string()),
            })?
        } else {
            decoded
        };
        Genesis::decode(&encoded).map_err(|error| invalid(error.to_string()))
    }
}

fn invalid(why: String) -> Error {
    Error::field("invalid_genesis", "/genesis", why)
}
