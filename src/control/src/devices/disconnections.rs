//! Lists the devices that an action would disconnect, so that an operator can confirm it.

use peat_gateway_api_types::AffectedDevice;
use peat_gateway_auth::service::DryRun;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::RevokeCertificate;
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::record::{Formation, MeshAccess};
use peat_gateway_state::{Actor, Command, Envelope, Reader, query};

use crate::access::{Operation, Resource, authorize};
use crate::devices::presence::Links;
use crate::formation_ref::FormationRef;
use crate::store::Store;
use crate::{Call, Error, Kind, Reply};

/// Maximum number of devices listed in an error message.
const NAMED_MAX: usize = 10;

/// An action that can disconnect devices.
#[derive(Clone, Debug)]
pub enum Action {
    /// Suspends or deletes the formation.
    Stop,
    /// Changes the formation's mesh access.
    SetAccess(MeshAccess),
    /// Revokes a certificate.
    Revoke {
        /// The device's node ID.
        node_id: String,
        /// A current or former key of the device; `None` is the current one.
        key: Option<PublicKey>,
        /// Whether the certificates that the device signed are revoked too.
        eject: bool,
    },
}

/// Previews which devices an action would disconnect.
#[derive(Clone)]
pub struct Disconnections {
    store: Store,
}

impl Disconnections {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Lists the devices that an action would disconnect. Changes nothing.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn preview(
        &self,
        call: &Call,
        ids: (&str, &str),
        action: Action,
    ) -> Result<Reply<Vec<AffectedDevice>>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        if matches!(action, Action::Revoke { .. }) {
            authorize(&call.caller, Operation::ReadCertificate, Resource::Formation(org, app))?;
        }
        let sees_names = call.caller.may(Operation::ReadCertificate, Resource::Formation(org, app));
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        let formation = scope.formation(&snapshot)?;
        let index = snapshot.index();
        let list = move |reader: &dyn Reader| {
            let mut devices = match action {
                Action::Stop => connected(reader, &formation)?,
                Action::SetAccess(access) => excluded(reader, &formation, access)?,
                Action::Revoke { node_id, key, eject } => {
                    let command = RevokeCertificate {
                        org_id: scope.org,
                        app_id: scope.app,
                        node_id: MeshNodeId::from_trusted(node_id),
                        reason: String::new(),
                        eject,
                        subject: key,
                        revokes_token: None,
                    };
                    revoked(reader, index, &formation, command)?
                }
            };
            if !sees_names {
                devices.iter_mut().for_each(|device| device.node_id = None);
            }
            Ok(devices)
        };
        snapshot.read_long(list).await
    }
}

/// Returns a formation's connected devices.
pub(crate) fn connected(
    reader: &dyn Reader,
    formation: &Formation,
) -> Result<Vec<AffectedDevice>, Error> {
    select(reader, formation, |_, is_connected| Ok(is_connected))
}

/// Rejects a mesh access change that would lock out working devices. The error lists them.
pub(crate) fn require_none(
    reader: &dyn Reader,
    formation: &Formation,
    access: MeshAccess,
) -> Result<(), Error> {
    let devices = excluded(reader, formation, access)?;
    if devices.is_empty() {
        return Ok(());
    }
    let name =
        |one: &AffectedDevice| format!("{} at {}", one.endpoint_id, one.addresses.join(", "));
    let mut names: Vec<String> = devices.iter().take(NAMED_MAX).map(name).collect();
    if devices.len() > NAMED_MAX {
        names.push(format!("and {} more", devices.len() - NAMED_MAX));
    }
    let detail = format!(
        "this mesh access would disconnect devices that have no valid certificate: {}. Certify them first \
         (`certificate certify`), or confirm with `--yes` or `\"disconnect_devices\": true`",
        names.join("; ")
    );
    Err(Error::new(Kind::Conflict, "confirmation_required", detail))
}

/// Returns the devices that are currently admitted but wouldn't be under `access`.
fn excluded(
    reader: &dyn Reader,
    formation: &Formation,
    access: MeshAccess,
) -> Result<Vec<AffectedDevice>, Error> {
    let current = formation.enrollment_settings().mesh_access.unwrap_or(MeshAccess::Automatic);
    if [access, MeshAccess::Certified].contains(&current) || access == MeshAccess::Secret {
        return Ok(Vec::new());
    }
    let org = &formation.org_id;
    let app = &formation.app_id;
    let now = unix_ms();
    select(reader, formation, |key, _| {
        let node = query::node_of_key(reader, org, app, key)?;
        let certificate =
            node.map(|node| query::certificate(reader, org, app, &node)).transpose()?;
        let is_excluded = match certificate.flatten().filter(|found| found.subject == *key) {
            Some(certificate) => !certificate.is_valid_at(now),
            // Automatic access continues to admit devices without a certificate.
            None => access == MeshAccess::Certified,
        };
        Ok(is_excluded && query::revocation(reader, org, app, key)?.is_none())
    })
}

/// Returns the connected devices that a revocation covers, by applying it to a scratch copy of the state.
fn revoked(
    reader: &dyn Reader,
    index: u64,
    formation: &Formation,
    command: RevokeCertificate,
) -> Result<Vec<AffectedDevice>, Error> {
    let actor = Actor {
        principal: "preview".to_owned(),
        source: String::new(),
        request_id: String::new(),
        method: None,
    };
    let envelope = Envelope::new(actor, Command::RevokeCertificate(command));
    // The revocation itself reports why it is rejected.
    let after = match DryRun::new(reader, index, &envelope) {
        Ok(run) => run.after,
        Err(error) if error.kind == Kind::Internal => return Err(error),
        Err(_) => return Ok(Vec::new()),
    };
    select(reader, formation, |key, is_connected| {
        let revocation = query::revocation(&after, &formation.org_id, &formation.app_id, key)?;
        Ok(is_connected && revocation.is_some())
    })
}

/// Filters the devices that are connected or were admitted without a certificate. The predicate receives a
/// device's key and whether it is connected.
fn select(
    reader: &dyn Reader,
    formation: &Formation,
    is_affected: impl Fn(&PublicKey, bool) -> Result<bool, Error>,
) -> Result<Vec<AffectedDevice>, Error> {
    let org = &formation.org_id;
    let app = &formation.app_id;
    let links = Links::of(reader, formation)?;
    let mut devices = Vec::new();
    for peer in query::peers(reader, org, app)? {
        let connected = links.since(&peer).is_some();
        let Some(key) = PublicKey::from_hex(&peer.peer_id) else { continue };
        if (connected || peer.uncertified == Some(true)) && is_affected(&key, connected)? {
            devices.push(AffectedDevice {
                app_id: app.to_string(),
                node_id: query::node_of_key(reader, org, app, &key)?.map(|node| node.to_string()),
                endpoint_id: peer.peer_id,
                addresses: peer.addresses,
                connected,
                last_seen: peer.last_seen,
            });
        }
    }
    Ok(devices)
}
