//! Derives what a request needs from its command's description: a permission, and perhaps a second person's approval.
//!
//! Some changes need more only if they go beyond what is stored. A review compares the two, and describes the whole
//! change for the approver. `docs/reference/identity.md` lists the results.

mod access;
mod content;
mod destinations;
pub(crate) mod redaction;
pub(crate) mod sinks;

use peat_gateway_cluster::Consistency;
use peat_gateway_state::Reader;
use peat_gateway_state::description::{Approval, Change, Permission, Request, Target};
use peat_gateway_state::record::GuardedAction;

use crate::service::access_failure::NeededApproval;
use crate::service::cluster::{Cluster, READ_TIMEOUT};
use crate::service::{Caller, Error, Operation, Resource, authorize};

/// What a command does to credentials. It carries them encrypted, so only its proposer can tell.
#[derive(Clone, Copy, Debug)]
pub enum CredentialChanges<'n> {
    /// The proposer hasn't compared them, so all of them count as changed.
    Unknown,
    /// The request adds, replaces or removes the credentials with these names. Restating a stored value is no change.
    Named(&'n [&'static str]),
}

/// What a change needs beyond its command's permission.
#[derive(Debug, Default)]
struct Needs {
    permissions: Vec<Operation>,
    approval: Option<GuardedAction>,
}

impl From<Option<String>> for Needs {
    fn from(description: Option<String>) -> Self {
        Self { permissions: Vec::new(), approval: description.map(GuardedAction::Change) }
    }
}

/// Authorizes a request, and returns the approval that it needs under the two-person rule, which `apply` checks.
pub(crate) async fn authorize_request(
    cluster: &dyn Cluster,
    caller: &Caller,
    Request { target: Target { org, app, .. }, permission, approval, .. }: Request<'_>,
    credentials: CredentialChanges<'_>,
) -> Result<Option<NeededApproval>, Error> {
    let resource = Resource::of(org, app);
    match permission {
        Permission::Role(operation) => authorize(caller, operation, resource)?,
        Permission::OfTarget | Permission::Credential => {}
    }
    let is_demanded_by_apply = matches!(approval, Approval::InApply(_));
    let action = match approval {
        Approval::Never => None,
        Approval::Always(action) | Approval::InApply(action) => Some(action),
        Approval::Reviewed(change) => {
            let state = cluster.read(Consistency::default(), READ_TIMEOUT).await?;
            let needs = review(state.reader(), caller, change, credentials)?;
            for operation in needs.permissions {
                authorize(caller, operation, resource)?;
            }
            needs.approval
        }
    };
    Ok(action.map(|action| NeededApproval { org_id: org.cloned(), action, is_demanded_by_apply }))
}

fn review(
    state: &dyn Reader,
    caller: &Caller,
    change: Change<'_>,
    credentials: CredentialChanges<'_>,
) -> Result<Needs, Error> {
    Ok(match change {
        Change::Seek(seek) => sinks::seek(state, seek)?,
        Change::NewSink(create) => sinks::creation(state, create)?.into(),
        Change::Sink(update) => sinks::update(state, update, credentials)?,
        Change::Repair(org, sink) => sinks::repair(state, org, sink)?.into(),
        Change::Formation(update) => access::formation(state, update)?.into(),
        Change::Resolution(command, heads) => content::resolution(state, command, heads)?,
        Change::Decoding(set) => sinks::decoding(state, set)?,
        Change::Policies(set) => content::policies(state, set)?,
        Change::Forwarding(set) => content::forwarding(state, set, credentials)?.into(),
        Change::AuditRetention(set) => content::audit_retention(state, set)?.into(),
        Change::Move(org) => content::relocation(state, org)?.into(),
        Change::Directory(change) => access::directory(state, change)?.into(),
        Change::Provider(put) => access::provider(state, put)?.into(),
        Change::Role(grantee, grant) => access::role(grantee, grant).into(),
        Change::NewToken(create) => access::new_token(caller, create).into(),
        Change::TokenRotation(rotate) => access::token_rotation(state, caller, rotate)?.into(),
    })
}

/// Returns the operation that a caller must be allowed in order to request or approve an action.
pub fn operation_of(action: &GuardedAction) -> Operation {
    match action {
        GuardedAction::DeleteOrganization => Operation::DeleteOrganization,
        GuardedAction::ExportCredentials(_) => Operation::ExportCredentials,
        GuardedAction::EjectNode { .. } => Operation::RevokeCertificate,
        GuardedAction::LiftRule | GuardedAction::Change(_) => Operation::ChangeAccess,
        GuardedAction::LimitHistory(_) => Operation::ChangeRetention,
        GuardedAction::DeleteFormation(_) => Operation::DeleteFormation,
        GuardedAction::DeleteSink(_) => Operation::DeleteSink,
        GuardedAction::DiscardDeadLetters(_) | GuardedAction::SkipEvents(_) => {
            Operation::UpdateSink
        }
    }
}
