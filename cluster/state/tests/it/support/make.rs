//! Short constructors for commands.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, NodeId, OrgId, SinkId};
use peat_gateway_state::record::*;
use peat_gateway_state::version_gates::FIRST_VERSION;
use peat_gateway_state::{Command, Space, keys};
use sha2::{Digest, Sha256};

pub(crate) fn org(id: &str) -> OrgId {
    OrgId::from_trusted(id)
}

pub(crate) fn app(id: &str) -> AppId {
    AppId::from_trusted(id)
}

pub(crate) fn doc(key: &str) -> DocumentKey {
    DocumentKey::from_trusted(key)
}

pub(crate) fn sink_id(id: &str) -> SinkId {
    SinkId::from_trusted(id)
}

pub(crate) fn sha256(bytes: &[u8]) -> Hash32 {
    Hash32(Sha256::digest(bytes).into())
}

/// Returns the hash that represents `text` in tests.
pub(crate) fn hash(text: &str) -> Hash32 {
    sha256(text.as_bytes())
}

pub(crate) fn actor(principal: &str) -> Actor {
    Actor {
        principal: principal.into(),
        source: "192.0.2.1".into(),
        request_id: "r1".into(),
        method: None,
    }
}

pub(crate) fn settings() -> ClusterSettings {
    ClusterSettings {
        cluster_id: [1; 16],
        seal_domain: [2; 16],
        version: FIRST_VERSION,
        idempotency_retention_ms: 60_000,
        journal_retention_ms: 0,
        key_check: vec![3; 4],
        upgrade: None,
    }
}

pub(crate) fn create_organization(id: &str) -> Command {
    create_organization_with(id, OrganizationQuotas::default())
}

pub(crate) fn create_organization_with(id: &str, quotas: OrganizationQuotas) -> Command {
    let display_name = format!("The {id}");
    Command::CreateOrganization(CreateOrganization { org_id: org(id), display_name, quotas })
}

pub(crate) fn rename_organization(id: &str, name: &str) -> Command {
    Command::UpdateOrganization(UpdateOrganization {
        org_id: org(id),
        expected_revision: None,
        display_name: Some(name.into()),
        quotas: QuotaChanges::default(),
    })
}

pub(crate) fn set_quotas(id: &str, quotas: QuotaChanges) -> Command {
    Command::UpdateOrganization(UpdateOrganization {
        org_id: org(id),
        expected_revision: None,
        display_name: None,
        quotas,
    })
}

pub(crate) fn delete_organization(id: &str) -> Command {
    Command::DeleteOrganization(DeleteOrganization { org_id: org(id), expected_revision: None })
}

pub(crate) fn sealed(record_version: u64) -> SealedSecret {
    SealedSecret { envelope: vec![9; 8], record_version }
}

pub(crate) fn create_formation(org_id: &str, app_id: &str, mesh_id: &str) -> Command {
    create_formation_with(org_id, app_id, mesh_id, |_| ())
}

pub(crate) fn create_formation_with(
    org_id: &str,
    app_id: &str,
    mesh_id: &str,
    change: impl FnOnce(&mut CreateFormation),
) -> Command {
    let mut new = CreateFormation {
        org_id: org(org_id),
        app_id: app(app_id),
        mesh_id: mesh_id.into(),
        enrollment_policy: EnrollmentPolicy::Controlled,
        genesis: sealed(1),
        static_peers: vec!["10.0.0.1:4433".into()],
        enrollment: None,
        shared_port_key: None,
    };
    change(&mut new);
    Command::CreateFormation(new)
}

pub(crate) fn update_formation(
    org_id: &str,
    app_id: &str,
    status: Option<FormationStatus>,
) -> Command {
    Command::UpdateFormation(UpdateFormation {
        org_id: org(org_id),
        app_id: app(app_id),
        expected_revision: None,
        enrollment_policy: None,
        status,
        static_peers: None,
        enrollment: None,
    })
}

pub(crate) fn delete_formation(org_id: &str, app_id: &str) -> Command {
    Command::DeleteFormation(DeleteFormation {
        org_id: org(org_id),
        app_id: app(app_id),
        expected_revision: None,
        sends_deletions: None,
    })
}

pub(crate) fn new_sink(org_id: &str, id: &str) -> CreateSink {
    CreateSink {
        org_id: org(org_id),
        sink_id: sink_id(id),
        sink_type: SinkKind::File { name: "out".into() },
        filter: SinkFilter::default(),
        start: SinkStart::Now,
        credentials: None,
        order: None,
        attempts_max: None,
        name: None,
        unwrap_value: None,
        device_time: None,
        payload: None,
        redaction: None,
    }
}

pub(crate) fn create_sink(org_id: &str, id: &str) -> Command {
    Command::CreateSink(new_sink(org_id, id))
}

pub(crate) fn sink_change(org_id: &str, id: &str) -> UpdateSink {
    UpdateSink {
        org_id: org(org_id),
        sink_id: sink_id(id),
        expected_revision: None,
        enabled: None,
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
}

pub(crate) fn enable_sink(org_id: &str, id: &str, enabled: bool) -> Command {
    Command::UpdateSink(UpdateSink { enabled: Some(enabled), ..sink_change(org_id, id) })
}

pub(crate) fn delete_sink(org_id: &str, id: &str) -> Command {
    Command::DeleteSink(DeleteSink {
        org_id: org(org_id),
        sink_id: sink_id(id),
        expected_revision: None,
    })
}

pub(crate) fn rejections(org_ids: &[Option<&str>]) -> Command {
    let rejections = org_ids.iter().map(|id| RejectionRecord {
        org_id: id.map(org),
        actor: actor("nobody"),
        target: "GET /orgs".into(),
        code: "unauthenticated".into(),
        count: 5,
        details: None,
    });
    Command::RecordRejections(RecordRejections { rejections: rejections.collect() })
}

/// Returns a change whose hash and dependencies are derived from names.
pub(crate) fn change(name: &str, deps: &[&str]) -> NewEvent {
    NewEvent {
        change_hash: hash(name),
        actor: "a1".into(),
        patches: format!("[\"{name}\"]").into_bytes(),
        body: EventBody::Change {
            deps: deps.iter().map(|dep| hash(dep)).collect(),
            bytes: name.as_bytes().to_vec(),
        },
        wrapping: None,
        images: None,
        too_deep: None,
        reported_time: None,
    }
}

/// A snapshot with one head. Its hash and the head are derived from `head`.
pub(crate) fn snapshot(head: &str, saved: &[u8]) -> NewEvent {
    NewEvent {
        change_hash: sha256(&hash(head).0),
        actor: String::new(),
        patches: b"[]".to_vec(),
        body: EventBody::Snapshot {
            heads: vec![hash(head)],
            hashes: vec![hash(head), hash(&format!("{head} before"))],
            saved: saved.to_vec(),
        },
        wrapping: None,
        images: None,
        too_deep: None,
        reported_time: None,
    }
}

/// A snapshot with one head that adds two changes, the second of which is the head.
pub(crate) fn extension(head: &str, deps: &[&str]) -> NewEvent {
    NewEvent {
        change_hash: sha256(&hash(head).0),
        actor: String::new(),
        patches: b"{}".to_vec(),
        body: EventBody::Extension {
            heads: vec![hash(head)],
            deps: deps.iter().map(|dep| hash(dep)).collect(),
            hashes: vec![hash(&format!("{head} before")), hash(head)],
            changes: format!("+{head}").into_bytes(),
        },
        wrapping: None,
        images: None,
        too_deep: None,
        reported_time: None,
    }
}

pub(crate) fn tombstone(payload: &str) -> NewEvent {
    NewEvent {
        change_hash: hash(payload),
        actor: "node-1".into(),
        patches: b"[]".to_vec(),
        body: EventBody::Tombstone,
        wrapping: None,
        images: None,
        too_deep: None,
        reported_time: None,
    }
}

/// A deletion by the gateway.
pub(crate) fn deletion(name: &str, reason: DeletionReason) -> NewEvent {
    NewEvent::of_deletion(hash(name), &Deletion::by_gateway(reason), None)
}

/// A policy without any effect.
pub(crate) fn policy(pattern: &str) -> CollectionPolicy {
    let mut policy = CollectionPolicy::default();
    policy.collection = pattern.into();
    policy
}

pub(crate) fn batch(app_id: &str, document: &str, events: Vec<NewEvent>) -> DocumentBatch {
    let events = events.into_iter().map(SequencedEvent::Inline).collect();
    DocumentBatch { app_id: app(app_id), document: doc(document), events, sender: None }
}

pub(crate) fn append(fence: Fence, org_id: &str, batches: Vec<DocumentBatch>) -> Command {
    let rows = RowForm::Shared;
    Command::AppendChanges(AppendChanges { fence, org_id: org(org_id), batches, rows })
}

pub(crate) fn advance(
    org_id: &str,
    id: &str,
    acknowledged: u64,
    ahead: &[(u64, u64)],
) -> CursorAdvance {
    CursorAdvance {
        org_id: org(org_id),
        sink_id: sink_id(id),
        acknowledged,
        ahead: ahead.to_vec(),
        round: None,
        checkpoint: None,
        delivered: None,
    }
}

pub(crate) fn commit(fence: Fence, advances: Vec<CursorAdvance>) -> Command {
    Command::CommitCursors(CommitCursors { fence, advances })
}

/// Reports the outcome of rejected events for `acme/S1`.
pub(crate) fn settle(fence: Fence, report: DeadLetterReport) -> Command {
    let org_id = org("acme");
    let sink_id = sink_id("S1");
    Command::SettleDeadLetters(SettleDeadLetters { fence, org_id, sink_id, report })
}

/// An event that was rejected after `attempts` attempts. With 0 attempts, it is only blocked by another.
pub(crate) fn refused(sequence: u64, attempts: u32, answer: &str) -> RejectedEvent {
    RejectedEvent { sequence, attempts, answer: answer.into(), staged: None, answer_headers: None }
}

pub(crate) fn redrive(choice: DeadLetterSelector) -> Command {
    Command::RedriveDeadLetters(RedriveDeadLetters {
        org_id: org("acme"),
        sink_id: sink_id("S1"),
        choice,
    })
}

pub(crate) fn discard(choice: DeadLetterSelector, reason: &str) -> Command {
    let org_id = org("acme");
    let sink_id = sink_id("S1");
    Command::DiscardDeadLetters(DiscardDeadLetters {
        org_id,
        sink_id,
        choice,
        reason: reason.into(),
    })
}

pub(crate) fn trim(fence: Fence, org_id: &str, through: u64) -> Command {
    Command::TrimJournal(TrimJournal { fence, org_id: org(org_id), through })
}

pub(crate) fn peer(number: u32, last_seen: u64) -> Peer {
    Peer {
        peer_id: format!("{number:064x}"),
        addresses: vec!["10.0.0.1:4433".into()],
        last_seen,
        dialect: None,
        documents_behind: None,
        link: None,
        uncertified: None,
    }
}

pub(crate) fn remember(fence: Fence, org_id: &str, app_id: &str, peers: Vec<Peer>) -> Command {
    Command::RecordPeers(RecordPeers { fence, org_id: org(org_id), app_id: app(app_id), peers })
}

pub(crate) fn member_record(node: u64) -> MemberRecord {
    let name = format!("node-{node}");
    let peer_address = "host:7400".into();
    MemberRecord { node: NodeId(node), name, peer_address }
}

pub(crate) fn removal(node: u64) -> MembershipChange {
    MembershipChange::Remove { member: member_record(node), forced: Some("its disk burnt".into()) }
}

pub(crate) fn record_membership(fence: Fence, change: MembershipChange) -> RecordMembership {
    RecordMembership { fence, change }
}

pub(crate) fn begin_rewrap(key: &str) -> Command {
    Command::BeginRewrap(BeginRewrap {
        key: key.into(),
        key_check: vec![4; 4],
        rows_per_second: 100,
        total: 2,
    })
}

/// A row of `org app` in [`peat_gateway_state::Space::Genesis`] with a replacement envelope.
pub(crate) fn rewrapped(
    org_id: &str,
    app_id: &str,
    before: &SealedSecret,
    envelope: &[u8],
) -> RewrappedRow {
    RewrappedRow {
        space: Space::Genesis.byte(),
        key: keys::formation(&org(org_id), &app(app_id)),
        before: sha256(&before.envelope),
        envelope: envelope.to_vec(),
    }
}

/// A step that completes a pass without finding anything.
pub(crate) fn rewrap_step(fence: Fence, rewrap: u64) -> RewrapSecrets {
    RewrapSecrets {
        fence,
        rewrap,
        rows: Vec::new(),
        after: Vec::new(),
        looked_at: 1,
        failed: 0,
        failure: None,
    }
}

pub(crate) fn seek(to: SeekTarget) -> Command {
    Command::SeekSink(SeekSink {
        org_id: org("acme"),
        sink_id: sink_id("S1"),
        expected_revision: None,
        to,
    })
}

pub(crate) fn report(fence: Fence, revision: u64, update: SinkUpdate) -> Command {
    Command::ReportSink(ReportSink {
        fence,
        org_id: org("acme"),
        sink_id: sink_id("S1"),
        revision,
        update,
    })
}

pub(crate) fn attempt(sequence: u64) -> Attempt {
    Attempt {
        at: 1_700_000_000_000,
        duration_ms: 12,
        sequence,
        events: 2,
        bytes: 900,
        request: "POST https://example.com/".into(),
        delivered: false,
        status: Some(503),
        answer: "later".into(),
        event_id: None,
        document: None,
    }
}
