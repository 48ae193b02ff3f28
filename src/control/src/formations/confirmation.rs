//! Lets devices that a restored cluster knows only from its backup have a rotated secret. (ADR 0007)

use peat_gateway_api_types::{ConfirmationBody, RotationView};
use peat_gateway_state::command::TrustChange;
use peat_gateway_state::ids::MeshNodeId;
use peat_gateway_state::query;
use peat_gateway_state::query::unconfirmed_certificates;

use super::Formations;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Reply};

/// Maximum number of keys per command, and so per audit entry.
const KEYS_PER_COMMAND_MAX: usize = 128;

impl Formations {
    /// Confirms that devices weren't lost. Idempotent.
    ///
    /// # Errors
    /// `not_found`, `invalid_body`, `version_not_enabled`.
    pub async fn confirm_devices(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        body: ConfirmationBody,
    ) -> Result<Reply<RotationView>, Error> {
        authorize(&call.caller, Operation::IssueCertificate, Resource::Formation(org, app))?;
        if body.all != body.node_ids.is_empty() {
            return Err(Error::field(
                "invalid_body",
                "/node_ids",
                "specify either node_ids or all",
            ));
        }
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read_linearizable(0).await?;
        scope.formation(&snapshot)?;
        let FormationRef { org, app, .. } = scope.clone();
        let select = snapshot.read_long(move |reader| {
            if body.all {
                Ok(unconfirmed_certificates(reader, &org, &app)?)
            } else {
                let find = |node: &String| {
                    let missing = || Error::not_found("certificate", node);
                    query::certificate(
                        reader,
                        &org,
                        &app,
                        &MeshNodeId::parse(node).map_err(|_| missing())?,
                    )?
                    .ok_or_else(missing)
                };
                body.node_ids.iter().map(find).collect()
            }
        });
        let Reply { value: certificates, mut index } = select.await?;
        // A key would make every command after the first look like its retry.
        let call = Call { idempotency: None, ..call.clone() };
        for some in certificates.chunks(KEYS_PER_COMMAND_MAX) {
            let keys = some.iter().map(|certificate| certificate.subject).collect();
            index = self.change_trust(&call, &scope, TrustChange::Confirm(keys)).await?;
        }
        self.rotation_since(&call, scope, index).await
    }
}
