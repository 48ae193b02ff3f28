//! Writing the audit log. An audited command never takes effect without its entry.

use super::chain::ChainHead;
use super::details::Draft;
use super::overlay::Overlay;
use super::work::{Entry, truncated};
use crate::audit::{chain_name, chain_target, entry_hash};
use crate::codec;
use crate::command::{
    Actor, ChangeIngress, Command, DirectoryChange, Extension, IngressChange, Origin, Relearned,
    RuleChange, SeekTarget,
};
use crate::ids::{AppId, Hash32, OrgId, TokenId};
use crate::keys;
use crate::query;
use crate::record::{AuditAction, AuditDetail, AuditEntry, AuditHead, SinkStart};
use crate::rejection::Verdict;
use crate::space::{ReadError, Space};

/// The result of an audit entry whose action succeeded.
pub(super) const DONE: &str = "done";

/// The fields of an entry to append.
pub(super) struct NewEntry<'e> {
    /// The caller that the entry is attributed to.
    pub(super) actor: &'e Actor,
    /// What was done or attempted.
    pub(super) action: AuditAction,
    /// The resource that the action targeted.
    pub(super) target: &'e str,
    /// `done`, or the rejection code.
    pub(super) result: &'e str,
    /// Number of rejections aggregated in the entry; 1 for all other entries.
    pub(super) count: u32,
}

/// A request's action and target, captured before the request is applied.
pub(super) struct Subject {
    action: AuditAction,
    org: Option<OrgId>,
    existed: bool,
    target: String,
    details: Option<Draft>,
}

impl Subject {
    /// Returns the organization that the request targets.
    pub(super) fn org(&self) -> Option<&OrgId> {
        self.org.as_ref()
    }

    /// Captures a request's action and target; `None` for commands that write their own entries.
    pub(super) fn of(
        overlay: &Overlay<'_>,
        command: &Command,
        origin: Option<&Origin>,
        reason: Option<String>,
    ) -> Result<Option<Subject>, ReadError> {
        use AuditAction as Action;
        let organization = |action, org: &OrgId| {
            (action, Some(org.clone()), format!("organization/{}", truncated(org.as_str())))
        };
        let within = |action, kind: &str, org: &OrgId, id: &str| {
            let target = format!("{kind}/{}/{}", truncated(org.as_str()), truncated(id));
            (action, Some(org.clone()), target)
        };
        let formation = |action, org, app: &str| within(action, "formation", org, app);
        let sink = |action, org, id: &str| within(action, "sink", org, id);
        let in_formation = |action, kind: &str, org: &OrgId, app: &AppId, id: &str| {
            let (org_id, app, id) =
                (truncated(org.as_str()), truncated(app.as_str()), truncated(id));
            (action, Some(org.clone()), format!("{kind}/{org_id}/{app}/{id}"))
        };
        let certificate = |action, org: &OrgId, app: &AppId, node: &str| {
            in_formation(action, "certificate", org, app, node)
        };
        // The request specifies only the token, but readers of a formation's log expect its tokens to
        // be included.
        let token = |action, org: &OrgId, id: &TokenId| {
            Ok::<_, ReadError>(match query::token(overlay, org, id)? {
                Some(token) => in_formation(action, "token", org, &token.app_id, id.as_str()),
                None => within(action, "token", org, id.as_str()),
            })
        };
        let jobs = |owner: Option<&OrgId>| {
            (Action::ChangeJob, owner.cloned(), format!("jobs/{}", chain_name(owner)))
        };
        let (action, org, target) = match command {
            Command::ImportResource(c) => {
                let mut subject = Self::of(overlay, &c.create, origin, reason)?;
                if let Some(details) = subject.as_mut().and_then(|found| found.details.as_mut()) {
                    details.mark_as_imported(c);
                }
                return Ok(subject);
            }
            Command::ImportAudit(c) => {
                let org = &c.source.org_id;
                (Action::ImportAudit, Some(org.clone()), chain_target(Some(org)))
            }
            Command::ChangeAccess(change) => match super::access::subject(overlay, change)? {
                Some((action, target)) => (action, change.owner().cloned(), target),
                None => return Ok(None),
            },
            Command::CreateOrganization(c) => organization(Action::CreateOrganization, &c.org_id),
            Command::UpdateOrganization(c) => organization(Action::UpdateOrganization, &c.org_id),
            Command::SetHistoryRetention(c) => organization(Action::UpdateOrganization, &c.org_id),
            Command::DeleteOrganization(c) => organization(Action::DeleteOrganization, &c.org_id),
            Command::CreateFormation(c) => {
                formation(Action::CreateFormation, &c.org_id, c.app_id.as_str())
            }
            Command::UpdateFormation(c) => {
                formation(Action::UpdateFormation, &c.org_id, c.app_id.as_str())
            }
            Command::DeleteFormation(c) => {
                formation(Action::DeleteFormation, &c.org_id, c.app_id.as_str())
            }
            Command::CreateSink(c) => sink(Action::CreateSink, &c.org_id, c.sink_id.as_str()),
            Command::UpdateSink(c) => sink(Action::UpdateSink, &c.org_id, c.sink_id.as_str()),
            Command::DeleteSink(c) => sink(Action::DeleteSink, &c.org_id, c.sink_id.as_str()),
            Command::UpdateSettings(c) if c.releases_restored.is_some() => {
                (Action::ReleaseCluster, None, "cluster".to_owned())
            }
            Command::UpdateSettings(_) => (Action::UpdateSettings, None, "settings".to_owned()),
            Command::RecordRefusals(_) => (Action::Refused, None, "refusals".to_owned()),
            Command::IssueCertificate(c) => {
                let node = c.certificate.node_id.as_str();
                certificate(Action::IssueCertificate, &c.org_id, &c.app_id, node)
            }
            Command::RenewCertificate(c) => {
                let node = c.certificate.node_id.as_str();
                certificate(Action::RenewCertificate, &c.org_id, &c.app_id, node)
            }
            Command::RevokeCertificate(c) => {
                let action = if c.eject { Action::EjectNode } else { Action::RevokeCertificate };
                certificate(action, &c.org_id, &c.app_id, c.node_id.as_str())
            }
            Command::CreateToken(c) => {
                let id = c.token_id.as_str();
                in_formation(Action::CreateToken, "token", &c.org_id, &c.app_id, id)
            }
            Command::RevokeToken(c) => token(Action::RevokeToken, &c.org_id, &c.token_id)?,
            Command::DeleteToken(c) => token(Action::DeleteToken, &c.org_id, &c.token_id)?,
            Command::ChangeRule(c) => {
                let action = match c.change {
                    RuleChange::Create(_) => Action::CreateRule,
                    RuleChange::Replace(_) => Action::ReplaceRule,
                    RuleChange::Delete => Action::DeleteRule,
                };
                within(action, "rule", &c.org_id, &c.rule_id)
            }
            Command::RequestEnrollment(c) => {
                let node = c.node_id.as_str();
                certificate(Action::RequestEnrollment, &c.org_id, &c.app_id, node)
            }
            Command::DenyEnrollment(c) => {
                let key = c.subject.to_string();
                certificate(Action::DenyEnrollment, &c.org_id, &c.app_id, &key)
            }
            Command::ReopenEnrollment(c) => {
                let key = c.subject.to_string();
                certificate(Action::ReopenEnrollment, &c.org_id, &c.app_id, &key)
            }
            Command::SetForwarding(c) => {
                (Action::ChangeForwarding, c.org_id.clone(), chain_target(c.org_id.as_ref()))
            }
            Command::ChangeIngress(c) => {
                let (action, target) = ingress_subject(c);
                (action, Some(c.org_id.clone()), target)
            }
            Command::Extension(Extension::ChangeLinks(c)) => {
                formation(Action::UpdateFormation, &c.org_id, c.app_id.as_str())
            }
            Command::Extension(Extension::ChangePresence(c)) => {
                formation(Action::UpdateFormation, &c.org_id, c.app_id.as_str())
            }
            Command::Extension(Extension::SetNotifier(c)) => {
                let (owner, name) = (c.org_id.as_ref(), truncated(&c.name));
                let target = format!("{}: notifier {name}", chain_target(owner));
                (super::audit_retention::action(owner), c.org_id.clone(), target)
            }
            Command::Extension(Extension::SetPolicies(c)) => {
                formation(Action::UpdateFormation, &c.org_id, c.app_id.as_str())
            }
            Command::Extension(Extension::SetApplicationKey(c)) => {
                formation(Action::UpdateFormation, &c.org_id, c.app_id.as_str())
            }
            Command::Extension(Extension::ChangeDocument(c)) => in_formation(
                Action::UpdateFormation,
                "document",
                &c.org_id,
                &c.app_id,
                c.document.as_str(),
            ),
            Command::Extension(Extension::SetSinkDecoding(c)) => {
                sink(Action::UpdateSink, &c.org_id, c.sink_id.as_str())
            }
            Command::Extension(Extension::ChangeCoverage(c)) => {
                sink(Action::UpdateSink, &c.org_id, c.sink_id.as_str())
            }
            Command::Extension(Extension::SendDeletions(c)) => {
                formation(Action::DeleteFormation, &c.org_id, c.app_id.as_str())
            }
            Command::Extension(Extension::ChangeDirectory(c)) => match c.change {
                DirectoryChange::Contact => return Ok(None),
                DirectoryChange::Configure { .. } => {
                    let target = format!("{}: trust", super::access::path("idp", &c.provider));
                    (Action::ChangeScim, c.provider.org.clone(), target)
                }
            },
            Command::Extension(Extension::ChangeTrust(c)) => {
                formation(Action::UpdateFormation, &c.org_id, c.app_id.as_str())
            }
            Command::Extension(Extension::Relearn(c)) => {
                let (action, node) = match &c.signed {
                    Relearned::Certificate(signed) => (Action::IssueCertificate, &signed.node_id),
                    Relearned::Revocation { node_id, .. } => (Action::RevokeCertificate, node_id),
                };
                certificate(action, &c.org_id, &c.app_id, node.as_str())
            }
            Command::Extension(Extension::SetAuditRetention(c)) => {
                let chain = c.org_id.as_ref();
                (super::audit_retention::action(chain), c.org_id.clone(), chain_target(chain))
            }
            Command::Extension(Extension::MoveOrganization(c)) => {
                organization(Action::UpdateOrganization, &c.org_id)
            }
            Command::StartJob(c) => jobs(c.owner()),
            Command::CancelJob(c) => jobs(c.org_id.as_ref()),
            Command::ReportKeys(c) => (Action::ReportKeys, None, format!("node/{}", c.node)),
            Command::BeginRewrap(c) => {
                (Action::BeginRewrap, None, format!("key/{}", truncated(&c.key)))
            }
            Command::ExportCredentials(c) => {
                formation(Action::ExportCredentials, &c.org_id, c.app_id.as_str())
            }
            Command::RedriveLetters(c) => {
                sink(Action::RedriveLetters, &c.org_id, c.sink_id.as_str())
            }
            Command::DiscardLetters(c) => {
                let (action, org, target) =
                    sink(Action::DiscardLetters, &c.org_id, c.sink_id.as_str());
                // The entry is the only remaining record of the discarded dead letters and the reason.
                (action, org, format!("{target}: {}", c.reason.trim()))
            }
            Command::SeekSink(c) => {
                let (action, org, target) = sink(Action::SeekSink, &c.org_id, c.sink_id.as_str());
                let to = match c.to {
                    SeekTarget::Start(SinkStart::Now) => "end".to_owned(),
                    SeekTarget::Start(SinkStart::Earliest) => "beginning".to_owned(),
                    SeekTarget::Start(SinkStart::Snapshot) => "snapshot".to_owned(),
                    SeekTarget::Sequence(sequence) => sequence.to_string(),
                };
                (action, org, format!("{target}: {to}"))
            }
            Command::InitializeCluster(_)
            | Command::ClaimEpoch(_)
            | Command::AppendChanges(_)
            | Command::StagePart(_)
            | Command::CompactDocument(_)
            | Command::CheckpointDocument(_)
            | Command::TrimHistory(_)
            | Command::ForgetChanges(_)
            | Command::PurgeReplacedChanges(_)
            | Command::ReportHistoryUsage(_)
            | Command::ReportIngress(_)
            | Command::CommitCursors(_)
            | Command::TrimJournal(_)
            | Command::RememberPeers(_)
            | Command::Extension(
                Extension::ReportLinks(_)
                | Extension::ConfirmStop(_)
                | Extension::ContinueErasure(_)
                | Extension::TrimAudit(_)
                | Extension::ReportPresence(_)
                | Extension::ReportNotifier(_)
                | Extension::TrimPastVersions(_)
                | Extension::ReportCoverage(_),
            )
            | Command::RaiseVersion(_)
            | Command::RecordMembership(_)
            | Command::SettleLetters(_)
            | Command::ReportSink(_)
            | Command::RecordAccesses(_)
            | Command::SignAudit(_)
            | Command::ReportForwarding(_)
            | Command::ReportJob(_)
            | Command::RewrapSecrets(_) => return Ok(None),
        };
        let existed = match &org {
            Some(org) => query::has_organization(overlay, org)?,
            None => false,
        };
        let details = Draft::of(overlay, command, origin, reason)?;
        Ok(Some(Subject { action, org, existed, target, details }))
    }
}

/// Writes a request's entry to its organization's chain if the organization existed before or exists after
/// the request, and otherwise to the cluster's chain.
pub(super) fn record_request(
    overlay: &mut Overlay<'_>,
    entry: &Entry,
    actor: &Actor,
    subject: Option<Subject>,
    verdict: &Verdict,
) -> Result<(), ReadError> {
    let Some(Subject { action, org, existed, target, details }) = subject else {
        return Ok(());
    };
    let result = match verdict {
        Err(rejection) => rejection.code(),
        // Each rejection in the command already has its own entry.
        _ if action == AuditAction::Refused => return Ok(()),
        _ => DONE,
    };
    let chain = match &org {
        Some(org) if existed || query::has_organization(overlay, org)? => Some(org),
        _ => None,
    };
    let new = NewEntry { actor, action, target: &target, result, count: 1 };
    match details {
        Some(draft) => draft.write(overlay, entry.index, verdict, |overlay, details| {
            append_detailed(overlay, entry, chain, new, details)
        }),
        None => append(overlay, entry, chain, new),
    }
}

/// Writes the entry of a successful leader-only command to the cluster's chain.
pub(super) fn record_done(
    overlay: &mut Overlay<'_>,
    entry: &Entry,
    actor: &Actor,
    action: AuditAction,
    target: &str,
) -> Result<(), ReadError> {
    append(overlay, entry, None, NewEntry { actor, action, target, result: DONE, count: 1 })
}

/// Appends an entry to a chain.
pub(super) fn append(
    overlay: &mut Overlay<'_>,
    entry: &Entry,
    chain: Option<&OrgId>,
    new: NewEntry<'_>,
) -> Result<(), ReadError> {
    append_detailed(overlay, entry, chain, new, Vec::new()).map(drop)
}

/// Appends an entry with details to a chain, or to the cluster's if a move has closed it. Returns the entry's number.
pub(super) fn append_detailed(
    overlay: &mut Overlay<'_>,
    entry: &Entry,
    chain: Option<&OrgId>,
    new: NewEntry<'_>,
    mut details: Vec<AuditDetail>,
) -> Result<u64, ReadError> {
    for text in
        details.iter_mut().flat_map(|detail| detail.before.iter_mut().chain([&mut detail.value]))
    {
        text.truncate(truncated(text).len());
    }
    let chain = match chain {
        Some(org) if query::is_chain_closed(overlay, org)? => None,
        chain => chain,
    };
    let end = ChainHead::of(overlay, chain)?;
    let mut written = AuditEntry {
        number: end.head.number + 1,
        time: entry.now,
        index: entry.index,
        actor: bounded(new.actor),
        action: new.action,
        target: truncated(new.target).to_owned(),
        result: truncated(new.result).to_owned(),
        count: new.count,
        previous: end.head.hash,
        hash: Hash32::default(),
        details: Some(details).filter(|details| !details.is_empty()),
    };
    written.hash = entry_hash(&written);
    let head = AuditHead { number: written.number, hash: written.hash };
    // Entry numbers only increase, so this key is unused.
    overlay.put_fresh(Space::Audit, keys::audit(chain, written.number), codec::encode(&written));
    end.move_to(overlay, &head)?;
    Ok(head.number)
}

/// Truncates the actor's fields, because audit entries are kept indefinitely by default.
fn bounded(actor: &Actor) -> Actor {
    Actor {
        principal: truncated(&actor.principal).to_owned(),
        source: truncated(&actor.source).to_owned(),
        request_id: truncated(&actor.request_id).to_owned(),
        method: actor.method.as_deref().map(|method| truncated(method).to_owned()),
    }
}

/// Returns the action and target of a request's audit entry.
fn ingress_subject(command: &ChangeIngress) -> (AuditAction, String) {
    let org = &command.org_id;
    let selected = |id: &Option<u64>| id.map_or_else(|| "*".to_owned(), |id| id.to_string());
    match &command.change {
        IngressChange::Replay(id) => {
            (AuditAction::ReplayCommands, format!("ingress/{org}/{}", selected(id)))
        }
        IngressChange::Discard(id) => {
            (AuditAction::DiscardCommands, format!("ingress/{org}/{}", selected(id)))
        }
        IngressChange::RefreshProviders(id) => {
            (AuditAction::RefreshProviders, format!("idp/{org}/{}", id.as_deref().unwrap_or("*")))
        }
    }
}
