//! Creates a formation with a new genesis, or with that of an existing mesh.

use std::time::{SystemTime, UNIX_EPOCH};

use peat_gateway_api_types::{Access, FormationSpec, SecretText, SpecUsage};
use peat_gateway_crypto::random;
use peat_gateway_keys::SecretKind;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::policy::Policy;
use peat_gateway_state::command::CreateFormation;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{EnrollmentPolicy, EnrollmentSettings, Formation, SealedSecret};
use peat_gateway_state::{Command, query};
use zeroize::Zeroizing;

use super::static_peers::check_static_peers;
use super::{Formations, SharedKey, formation, merge_enrollment};
use crate::access::{Operation, Resource, authorize};
use crate::requests::specs::check_usage;
use crate::requests::unit_checks::check_enrollment;
use crate::{Call, Error, Reply, binding, org_id, seal_domain};

/// Maximum number of attempts to generate a genesis with an unused 32-bit mesh ID. After that, the request
/// fails with a conflict.
const GENESIS_ATTEMPTS_MAX: usize = 8;
/// The record version of a formation's first genesis.
const GENESIS_VERSION: u64 = 1;

impl Formations {
    /// Creates a formation and its genesis atomically.
    ///
    /// # Errors
    /// `invalid_body`, `invalid_app_id`, `invalid_static_peers`, `implausible_value`, `organization_not_found`,
    /// `already_exists`, `quota_exceeded`, `shared_port_unsupported`, `version_not_enabled`. For an existing mesh, also
    /// `invalid_shared_key`, `invalid_genesis` and `mesh_id_taken`. `key_provider_unavailable` if a genesis can't be
    /// encrypted or decrypted.
    pub async fn create(
        &self,
        call: &Call,
        org: &str,
        mut new: FormationSpec,
    ) -> Result<Reply<Formation>, Error> {
        check_usage(&new, SpecUsage::Create)?;
        authorize(&call.caller, Operation::CreateFormation, Resource::Organization(org))?;
        match (new.genesis.take(), new.shared_key.take(), new.device_app_id.take()) {
            (None, None, None) => self.create_with_new_genesis(call, org, new, None).await,
            (Some(genesis), None, None) => {
                self.create_with_given_genesis(call, org, new, &genesis).await
            }
            (None, Some(key), device_app_id) => {
                self.create_with_shared_key(call, org, new, &SharedKey { key, device_app_id }).await
            }
            _ => {
                let detail =
                    "send either `genesis`, or `shared_key` with an optional `device_app_id`";
                Err(Error::field("invalid_shared_key", "/shared_key", detail))
            }
        }
    }

    /// Creates a formation for an existing peat-node mesh, whose devices keep their key. Unless `new`
    /// specifies otherwise, the shared key alone admits a device, because peat-node can't enroll.
    async fn create_with_shared_key(
        &self,
        call: &Call,
        org: &str,
        mut new: FormationSpec,
        shared: &SharedKey,
    ) -> Result<Reply<Formation>, Error> {
        new.enrollment.get_or_insert_default().mesh_access.get_or_insert(Access::Secret);
        self.create_with_new_genesis(call, org, new, Some(shared)).await
    }

    async fn create_with_new_genesis(
        &self,
        call: &Call,
        org: &str,
        mut new: FormationSpec,
        shared: Option<&SharedKey>,
    ) -> Result<Reply<Formation>, Error> {
        let org_id = org_id(org)?;
        let app_id = check_new(&new)?;
        self.prepare_for_port(&mut new)?;
        let name = shared.and_then(|shared| shared.device_app_id.as_deref());
        let mut attempt = 1;
        loop {
            let mut genesis = fresh_genesis(
                name.unwrap_or(app_id.as_str()),
                new.enrollment_policy.unwrap_or_default().into(),
            )?;
            if let Some(shared) = shared {
                genesis = shared.apply(genesis)?;
            }
            let (seal_domain, taken) = {
                let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
                let owner = query::mesh_id_owner(snapshot.reader(), &genesis.mesh_id())?;
                (seal_domain(&snapshot)?, owner.is_some())
            };
            if taken && attempt < GENESIS_ATTEMPTS_MAX {
                attempt += 1;
                continue;
            }
            match self.create_with(call, (&org_id, &app_id), &new, &genesis, seal_domain).await {
                Err(error)
                    if error.code == code::MESH_ID_TAKEN && attempt < GENESIS_ATTEMPTS_MAX =>
                {
                    attempt += 1;
                }
                decided => return decided,
            }
        }
    }

    /// Creates a formation for an existing mesh. The genesis is base64-encoded, and is either plaintext or was
    /// encrypted by an earlier single-node gateway with a key that this node has.
    async fn create_with_given_genesis(
        &self,
        call: &Call,
        org: &str,
        mut new: FormationSpec,
        genesis: &SecretText,
    ) -> Result<Reply<Formation>, Error> {
        let org_id = org_id(org)?;
        let app_id = check_new(&new)?;
        self.prepare_for_port(&mut new)?;
        new.enrollment.get_or_insert_default().adopts_certificates.get_or_insert(true);
        let genesis = self.decode_genesis(&app_id, genesis).await?;
        let policy = match genesis.policy() {
            Policy::Strict => EnrollmentPolicy::Strict,
            // A genesis never opens a formation by itself.
            Policy::Open | Policy::Controlled => EnrollmentPolicy::Controlled,
        };
        new.enrollment_policy.get_or_insert_with(|| policy.into());
        let seal_domain =
            seal_domain(&self.store.read_linearizable(call.consistency.min_index).await?)?;
        self.create_with(call, (&org_id, &app_id), &new, &genesis, seal_domain).await
    }

    /// Encrypts a genesis and proposes its formation.
    async fn create_with(
        &self,
        call: &Call,
        ids: (&OrgId, &AppId),
        new: &FormationSpec,
        genesis: &Genesis,
        seal_domain: [u8; 16],
    ) -> Result<Reply<Formation>, Error> {
        let (org_id, app_id) = ids;
        let command = self.creation(call, org_id, app_id, new, genesis, seal_domain).await?;
        let created = formation(self.store.propose(call, command).await?)?;
        if self.ports.has_fallback() {
            self.ports.wait_for(&created.value).await;
        }
        Ok(created)
    }

    /// Encrypts a genesis, and returns the command that creates its formation.
    pub(super) async fn creation(
        &self,
        call: &Call,
        org_id: &OrgId,
        app_id: &AppId,
        new: &FormationSpec,
        genesis: &Genesis,
        seal_domain: [u8; 16],
    ) -> Result<Command, Error> {
        let static_peers = new.static_peers.clone().unwrap_or_default();
        self.authorize_static_peers(call, org_id, app_id, &static_peers).await?;
        let kind = SecretKind::Genesis;
        let version = GENESIS_VERSION;
        let bound = binding(seal_domain, org_id, kind, app_id.as_str(), version);
        let envelope = self.keyring.seal(&bound, &genesis.encode()).await?;
        Ok(Command::CreateFormation(CreateFormation {
            org_id: org_id.clone(),
            app_id: app_id.clone(),
            mesh_id: genesis.mesh_id(),
            enrollment_policy: new.enrollment_policy.unwrap_or_default().into(),
            genesis: SealedSecret { envelope, record_version: GENESIS_VERSION },
            static_peers,
            enrollment: enrollment_of(new),
            shared_port_key: self.new_port_key(new, seal_domain).await?,
        }))
    }
}

/// Validates a new formation's fields, and returns its ID.
pub(super) fn check_new(new: &FormationSpec) -> Result<AppId, Error> {
    let app_id = AppId::parse(new.app_id.as_deref().unwrap_or_default())
        .map_err(|invalid| Error::field("invalid_app_id", "/app_id", invalid.to_string()))?;
    check_static_peers(new.static_peers.as_deref().unwrap_or_default())?;
    check_enrollment(enrollment_of(new).as_ref())?;
    Ok(app_id)
}

/// Returns a new formation's enrollment settings, unless it specifies none.
fn enrollment_of(new: &FormationSpec) -> Option<EnrollmentSettings> {
    new.enrollment.map(|given| merge_enrollment(given, EnrollmentSettings::default()))
}

fn fresh_genesis(name: &str, policy: EnrollmentPolicy) -> Result<Genesis, Error> {
    let policy = match policy {
        EnrollmentPolicy::Open => Policy::Open,
        EnrollmentPolicy::Controlled => Policy::Controlled,
        EnrollmentPolicy::Strict => Policy::Strict,
    };
    let mut seed = Zeroizing::new([0; 32]);
    random::fill(seed.as_mut_slice()).map_err(|error| Error::internal(error.to_string()))?;
    // For display only. The formation's own creation time is stamped by the leader.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let created_at_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
    Genesis::create(name, policy, created_at_ms, seed)
        .map_err(|error| Error::field("invalid_app_id", "/device_app_id", error.to_string()))
}
