//! The table of all commands. The longer rows are in the modules beside it.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use super::Approval::{Always, InApply, Never, Reviewed};
use super::Audit::{As, Skipped};
use super::Effect::{Coordinates, DestroysData, EndsAccess, ExposesData, FreesSpace, Grows};
use super::Permission::{Credential, OfTarget, Role};
use super::target::Stored;
use super::{
    Change, Description, Operation, Proposer, Target, access, change, client, formations, leader,
    platform,
};
use crate::audit::chain_name;
use crate::command::{
    ChangeIngress, Command, Entitlement, Fence, IngressChange, RuleChange, SeekTarget,
    SequencedEvent, StartJob, UpdateFormation, UpdateSink,
};
use crate::ids::OrgId;
use crate::query::security_settings::OUTBOUND_ALLOW;
use crate::record::{AuditAction as Action, FormationStatus, GuardedAction, SinkStart};
use crate::rejection::truncated;

/// Returns what a command does, and what it needs.
pub(super) fn describe(command: &Command) -> Description<'_> {
    use Command::*;
    let platform = |path: &str| Target::new(None, path);
    match command {
        CreateOrganization(c) => {
            let audit = As(Action::CreateOrganization).on(Target::organization(&c.org_id));
            client(Grows, audit, Role(Operation::CreateOrganization), Never)
        }
        UpdateOrganization(c) => {
            let effect = if c.quotas.max_journal_bytes.is_some() { FreesSpace } else { Grows };
            let audit = As(Action::UpdateOrganization).on(Target::organization(&c.org_id));
            client(effect, audit, Role(Operation::UpdateOrganization), Never)
        }
        SetHistoryRetention(c) => {
            let audit = As(Action::SetHistoryRetention);
            let approval = c.retention.map(GuardedAction::LimitHistory).map_or(Never, InApply);
            let target = Target::organization(&c.org_id);
            client(DestroysData, audit.on(target), Role(Operation::ChangeRetention), approval)
        }
        DeleteOrganization(c) => {
            let audit = As(Action::DeleteOrganization).on(Target::organization(&c.org_id));
            let approval = InApply(GuardedAction::DeleteOrganization);
            client(DestroysData, audit, Role(Operation::DeleteOrganization), approval)
        }
        CreateFormation(c) => {
            let audit = As(Action::CreateFormation).on(Target::formation(&c.org_id, &c.app_id));
            client(Grows, audit, Role(Operation::CreateFormation), Never)
        }
        UpdateFormation(c) => update_formation(c),
        DeleteFormation(c) => {
            let audit = As(Action::DeleteFormation).on(Target::formation(&c.org_id, &c.app_id));
            let approval = Always(GuardedAction::DeleteFormation(c.app_id.clone()));
            client(DestroysData, audit, Role(Operation::DeleteFormation), approval)
        }
        ExportCredentials(c) => {
            let audit = As(Action::ExportCredentials).on(Target::formation(&c.org_id, &c.app_id));
            let approval = InApply(GuardedAction::ExportCredentials(c.app_id.clone()));
            client(ExposesData, audit, Role(Operation::ExportCredentials), approval)
        }
        // A new sink decrypts nothing, and shows its creator only what a read would. It can still affect other sinks.
        CreateSink(c) => {
            let audit = As(Action::CreateSink).on(Target::sink(&c.org_id, &c.sink_id));
            client(Grows, audit, Role(Operation::CreateSink), Reviewed(Change::NewSink(c)))
        }
        UpdateSink(c) => update_sink(c),
        DeleteSink(c) => {
            let audit = As(Action::DeleteSink).on(Target::sink(&c.org_id, &c.sink_id));
            let approval = Always(GuardedAction::DeleteSink(c.sink_id.clone()));
            client(DestroysData, audit, Role(Operation::DeleteSink), approval)
        }
        RedriveDeadLetters(c) => {
            let audit = As(Action::RedriveDeadLetters).on(Target::sink(&c.org_id, &c.sink_id));
            client(FreesSpace, audit, Role(Operation::UpdateSink), Never)
        }
        DiscardDeadLetters(c) => {
            // The entry is the only remaining record of the discarded dead letters and the reason.
            let target = Target::sink(&c.org_id, &c.sink_id).noting(c.reason.trim());
            let approval = Always(GuardedAction::DiscardDeadLetters(c.sink_id.clone()));
            let audit = As(Action::DiscardDeadLetters).on(target);
            client(DestroysData, audit, Role(Operation::UpdateSink), approval)
        }
        SeekSink(c) => {
            let to = match c.to {
                SeekTarget::Start(SinkStart::Now) => "end".to_owned(),
                SeekTarget::Start(SinkStart::Earliest) => "beginning".to_owned(),
                SeekTarget::Start(SinkStart::Snapshot) => "snapshot".to_owned(),
                SeekTarget::Sequence(sequence) => sequence.to_string(),
            };
            let audit = As(Action::SeekSink).on(Target::sink(&c.org_id, &c.sink_id).noting(to));
            client(DestroysData, audit, Role(Operation::UpdateSink), Reviewed(Change::Seek(c)))
        }
        UpdateSettings(c) if c.releases_restored.is_some() => {
            let audit = As(Action::ReleaseCluster).on(platform("cluster"));
            client(Coordinates, audit, Role(Operation::ReleaseCluster), Never)
        }
        UpdateSettings(_) => {
            let audit = As(Action::UpdateSettings).on(platform("settings"));
            client(FreesSpace, audit, Role(Operation::UpdateSettings), Never)
        }
        IssueCertificate(c) => {
            let permission = match c.entitlement {
                Entitlement::Operator => Role(Operation::IssueCertificate),
                Entitlement::Request => Role(Operation::DecideEnrollment),
                Entitlement::Open
                | Entitlement::Token { .. }
                | Entitlement::Delegate
                | Entitlement::Provider { .. }
                | Entitlement::Adopted
                | Entitlement::Unsigned(_) => Credential,
            };
            let target = Target::certificate(&c.org_id, &c.app_id, &c.certificate.node_id);
            client(Grows, As(Action::IssueCertificate).on(target), permission, Never)
        }
        RenewCertificate(c) => {
            let target = Target::certificate(&c.org_id, &c.app_id, &c.certificate.node_id);
            client(Grows, As(Action::RenewCertificate).on(target), Credential, Never)
        }
        RevokeCertificate(c) => {
            let app_id = c.app_id.clone();
            let node_id = c.node_id.clone();
            let (action, approval) = if c.eject {
                (Action::EjectNode, InApply(GuardedAction::EjectNode { app_id, node_id }))
            } else {
                (Action::RevokeCertificate, Never)
            };
            let audit = As(action).on(Target::certificate(&c.org_id, &c.app_id, &c.node_id));
            client(EndsAccess, audit, Role(Operation::RevokeCertificate), approval)
        }
        CreateToken(c) => {
            let target = Target::in_formation("token", &c.org_id, &c.app_id, c.token_id.as_str());
            client(Grows, As(Action::CreateToken).on(target), Role(Operation::CreateToken), Never)
        }
        RevokeToken(c) => {
            let target = Target::stored(Stored::Token(&c.org_id, &c.token_id));
            client(EndsAccess, As(Action::RevokeToken).on(target), OfTarget, Never)
        }
        DeleteToken(c) => {
            let target = Target::stored(Stored::Token(&c.org_id, &c.token_id));
            client(EndsAccess, As(Action::DeleteToken).on(target), OfTarget, Never)
        }
        ChangeRule(c) => {
            let (action, allows) = match &c.change {
                RuleChange::Create(terms) => (Action::CreateRule, terms.allows),
                RuleChange::Replace(terms) => (Action::ReplaceRule, terms.allows),
                RuleChange::Delete => (Action::DeleteRule, None),
            };
            let effect = if allows.is_some() { Grows } else { EndsAccess };
            let audit = As(action).on(Target::within("rule", &c.org_id, &c.rule_id));
            client(effect, audit, Role(Operation::ChangeRule), Never)
        }
        RequestEnrollment(c) => {
            let target = Target::certificate(&c.org_id, &c.app_id, &c.node_id);
            client(Grows, As(Action::RequestEnrollment).on(target), Credential, Never)
        }
        DenyEnrollment(c) => {
            let target = Target::certificate(&c.org_id, &c.app_id, c.subject);
            let audit = As(Action::DenyEnrollment).on(target);
            client(EndsAccess, audit, Role(Operation::DecideEnrollment), Never)
        }
        ReopenEnrollment(c) => {
            let target = Target::certificate(&c.org_id, &c.app_id, c.subject);
            let audit = As(Action::ReopenEnrollment).on(target);
            client(Grows, audit, Role(Operation::DecideEnrollment), Never)
        }
        ReportKeys(c) => {
            let audit = As(Action::ReportKeys).on(platform(&format!("node/{}", c.node)));
            client(Coordinates, audit, Credential, Never)
        }
        BeginRewrap(c) => {
            let audit = As(Action::BeginRewrap).on(platform(&format!("key/{}", truncated(&c.key))));
            client(Grows, audit, Role(Operation::RotateKeys), Never)
        }
        RecordRejections(_) => {
            client(Grows, As(Action::Rejected).on(platform("refusals")), Credential, Never)
        }
        RecordAccesses(_) => client(Grows, Skipped.on(platform("")), Credential, Never),
        SignAudit(c) => {
            client(Grows, Skipped.on(Target::chain(c.org_id.as_ref())), OfTarget, Never)
        }
        SetForwarding(c) => {
            let (effect, audit) = match c.settings {
                Some(_) => (ExposesData, As(Action::ChangeForwarding)),
                None => (EndsAccess, As(Action::StopForwarding)),
            };
            let target = Target::chain(c.org_id.as_ref());
            let approval = Reviewed(Change::Forwarding(c));
            client(effect, audit.on(target), Role(Operation::ForwardAudit), approval)
        }
        StartJob(c) => start_job(c),
        CancelJob(c) => {
            let audit = As(Action::CancelJob).on(jobs(c.org_id.as_ref()));
            client(FreesSpace, audit, OfTarget, Never)
        }
        ChangeIngress(c) => change_ingress(c),
        ChangeAccess(c) => access::describe(c),
        // An imported resource needs the same approval as any other.
        ImportResource(c) => {
            let Description { mut proposer, .. } = describe(&c.create);
            match &mut proposer {
                Proposer::Client(request) => {
                    request.permission = Role(Operation::Import);
                    Description { effect: Grows, proposer }
                }
                // `apply` rejects this.
                Proposer::Leader(_) => {
                    client(Grows, Skipped.on(platform("")), Role(Operation::Import), Never)
                }
            }
        }
        ImportAudit(c) => {
            let audit = As(Action::ImportAudit).on(Target::chain(Some(&c.source.org_id)));
            client(Grows, audit, Role(Operation::Import), Never)
        }
        ChangeLinks(c) => formations::change_links(c),
        ChangePresence(c) => formations::change_presence(c),
        ChangeFormationSettings(c) => {
            let audit = formations::audit(Action::ChangeFormationSettings, &c.org_id, &c.app_id);
            client(Grows, audit, Role(Operation::UpdateFormation), Never)
        }
        SetPolicies(c) => {
            let audit = formations::audit(Action::SetPolicies, &c.org_id, &c.app_id);
            let approval = Reviewed(Change::Policies(c));
            client(DestroysData, audit, Role(Operation::UpdateFormation), approval)
        }
        ChangeDocument(c) => formations::change_document(c),
        // A stored key decrypts nothing until a sink's decoding says so, which is what needs the approval.
        SetApplicationKey(c) => formations::set_application_key(c),
        ChangeTrust(c) => formations::change_trust(c),
        // The approval to delete the formation has covered its documents.
        SendDeletions(c) => {
            let audit = As(Action::SendDeletions);
            let target = Target::formation(&c.org_id, &c.app_id);
            client(Grows, audit.on(target), Role(Operation::DeleteFormation), Never)
        }
        Relearn(c) => formations::relearn(c),
        SetSinkDecoding(c) => formations::set_sink_decoding(c),
        ChangeCoverage(c) => formations::change_coverage(c),
        SetAuditRetention(c) => {
            let owner = c.org_id.as_ref();
            let audit = As(Action::SetAuditRetention).on(Target::chain(owner));
            let approval = Reviewed(Change::AuditRetention(c));
            client(DestroysData, audit, Role(Operation::ForwardAudit), approval)
        }
        SetNotifier(c) => platform::set_notifier(c),
        ChangeDirectory(c) => platform::change_directory(c),
        MoveOrganization(c) => platform::move_organization(c),
        ChangeClock(c) => platform::change_clock(c),
        ChangeSecuritySettings(c) => {
            // Only the nodes can tell whether a list is narrower, so any change counts. A move's snapshot then needs it.
            let effect = if c.names(OUTBOUND_ALLOW) { EndsAccess } else { Grows };
            let audit = As(Action::ChangeSecuritySettings);
            let target = Target::new(None, "settings");
            client(effect, audit.on(target), Role(Operation::UpdateSettings), Never)
        }
        ChangeRecovery(c) => platform::change_recovery(c),
        InitializeCluster(c) => leader(Coordinates, Fence { term: c.term, epoch: None }),
        ClaimEpoch(c) => leader(Coordinates, Fence { term: c.term, epoch: None }),
        AppendChanges(c) => {
            // The gateway's own deletions carry out erasures and expiries, which are how operators free space.
            let is_deletion = |event: &SequencedEvent| match event {
                SequencedEvent::Inline(event) => event.deletion().is_some(),
                SequencedEvent::Staged { .. } => false,
            };
            let mut events = c.batches.iter().flat_map(|batch| &batch.events).peekable();
            let only_deletes = events.peek().is_some() && events.all(is_deletion);
            leader(if only_deletes { DestroysData } else { Grows }, c.fence)
        }
        StagePart(c) => leader(Grows, c.fence),
        CompactDocument(c) => leader(FreesSpace, c.fence),
        CommitCursors(c) => leader(Coordinates, c.fence),
        TrimJournal(c) => leader(FreesSpace, c.fence),
        RecordPeers(c) => leader(Coordinates, c.fence),
        RaiseVersion(c) => leader(Coordinates, c.fence),
        RecordMembership(c) => leader(Coordinates, c.fence),
        SettleDeadLetters(c) => leader(Coordinates, c.fence),
        ReportSink(c) => leader(Coordinates, c.fence),
        RewrapSecrets(c) => leader(Coordinates, c.fence),
        ReportForwarding(c) => leader(Coordinates, c.fence),
        ReportJob(c) => leader(Coordinates, c.fence),
        CheckpointDocument(c) => leader(FreesSpace, c.fence),
        TrimHistory(c) => leader(DestroysData, c.fence),
        ForgetChanges(c) => leader(FreesSpace, c.fence),
        PurgeReplacedChanges(c) => leader(FreesSpace, c.fence),
        ReportHistoryUsage(c) => leader(Coordinates, c.fence),
        ReportIngress(c) => leader(Coordinates, c.fence),
        RecordUptime(c) => leader(Coordinates, c.fence),
        ContinueDeletion(c) => leader(FreesSpace, c.fence),
        ReportLinks(c) => leader(Coordinates, c.fence),
        ContinueErasure(c) => leader(DestroysData, c.fence),
        TrimAudit(c) => leader(DestroysData, c.fence),
        ReportCoverage(c) => leader(Coordinates, c.fence),
        ReportPresence(c) => leader(Coordinates, c.fence),
        ReportNotifier(c) => leader(Coordinates, c.fence),
        TrimPastVersions(c) => leader(DestroysData, c.fence),
        ConfirmStop(c) => leader(Coordinates, c.fence),
    }
}

fn jobs(owner: Option<&OrgId>) -> Target<'_> {
    Target::new(owner, format!("jobs/{}", chain_name(owner)))
}

fn update_formation(c: &UpdateFormation) -> Description<'_> {
    let UpdateFormation {
        org_id,
        app_id,
        expected_revision: _,
        status,
        enrollment_policy,
        static_peers,
        enrollment,
    } = c;
    let has_more = enrollment_policy.is_some() || static_peers.is_some() || enrollment.is_some();
    let (effect, audit) = match status.filter(|_| !has_more) {
        Some(FormationStatus::Suspended) => (EndsAccess, As(Action::SuspendFormation)),
        Some(FormationStatus::Active) => (Grows, As(Action::ResumeFormation)),
        None => (Grows, As(Action::UpdateFormation)),
    };
    let shares_secret = enrollment.is_some_and(|settings| settings.shares_secret);
    let approval = if shares_secret { Reviewed(Change::Formation(c)) } else { Never };
    client(
        effect,
        audit.on(Target::formation(org_id, app_id)),
        Role(Operation::UpdateFormation),
        approval,
    )
}

fn update_sink(c: &UpdateSink) -> Description<'_> {
    let only_enables = matches!(
        c,
        UpdateSink {
            org_id: _,
            sink_id: _,
            expected_revision: _,
            enabled: _,
            sink_type: None,
            filter: None,
            credentials: None,
            order: None,
            attempts_max: None,
            name: None,
            unwrap_value: None,
            device_time: None,
            payload: None,
            redaction: None,
        }
    );
    let (effect, audit, approval) = match c.enabled.filter(|_| only_enables) {
        Some(false) => (EndsAccess, As(Action::PauseSink), Never),
        // A sink that delivers lets the journal be trimmed.
        Some(true) => (FreesSpace, As(Action::ResumeSink), Never),
        None => (ExposesData, As(Action::UpdateSink), Reviewed(Change::Sink(c))),
    };
    client(
        effect,
        audit.on(Target::sink(&c.org_id, &c.sink_id)),
        Role(Operation::UpdateSink),
        approval,
    )
}

fn start_job(c: &StartJob) -> Description<'_> {
    let operation = match c {
        StartJob::Verify(Some(_)) => Operation::ReadAudit,
        StartJob::Verify(None) => Operation::ReadClusterAudit,
        StartJob::Backup => Operation::SaveSnapshot,
        StartJob::VerifySink { .. } => Operation::UpdateSink,
    };
    let approval = match c {
        StartJob::VerifySink { org_id, sink_id, repair: true } => {
            Reviewed(Change::Repair(org_id, sink_id))
        }
        StartJob::VerifySink { repair: false, .. } | StartJob::Verify(_) | StartJob::Backup => {
            Never
        }
    };
    client(Grows, As(Action::StartJob).on(jobs(c.owner())), Role(operation), approval)
}

fn change_ingress(
    ChangeIngress { org_id: org, change: command }: &ChangeIngress,
) -> Description<'_> {
    let letters = |id: &Option<u64>| {
        let id = id.map_or_else(|| "*".to_owned(), |id| id.to_string());
        Target::new(Some(org), format!("ingress/{org}/{id}"))
    };
    match command {
        IngressChange::Replay(id) => {
            let audit = As(Action::ReplayCommands).on(letters(id));
            client(Grows, audit, Role(Operation::ChangeIngress), Never)
        }
        IngressChange::Discard(id) => {
            let approval = change(match id {
                Some(id) => format!("discard the ingress dead letter {id}"),
                None => "discard all ingress dead letters".to_owned(),
            });
            let audit = As(Action::DiscardCommands).on(letters(id));
            client(DestroysData, audit, Role(Operation::ChangeIngress), approval)
        }
        IngressChange::RefreshProviders(id) => {
            let target =
                Target::new(Some(org), format!("idp/{org}/{}", id.as_deref().unwrap_or("*")));
            let audit = As(Action::RefreshProviders).on(target);
            client(EndsAccess, audit, Role(Operation::ChangeProvider), Never)
        }
    }
}
