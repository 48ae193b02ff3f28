//! A sample of every command.

use peat_gateway_state::Command;
use peat_gateway_state::command::*;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::record::*;
use peat_gateway_state::version_gates::FIRST_VERSION;

use crate::golden::{change, enrollment_commands, filter, kinds};
use crate::support::make::{self, app, doc, hash, org, sink_id};

/// A dead-letter selection with every field set.
pub(crate) fn choice() -> DeadLetterSelector {
    DeadLetterSelector {
        sequences: vec![7, 300],
        app_id: Some(app("alpha")),
        document: Some(doc("notes:1")),
        answer: Some("no such".into()),
        from: Some(5),
        until: Some(1_700_000_000_000),
    }
}

/// A sample of every command, each targeting `acme` as set up by `Cluster::with_acme`.
pub(crate) fn commands(fence: Fence) -> Vec<(&'static str, Command)> {
    let org_id = org("acme");
    let app_id = app("alpha");
    let document = doc("notes:1");
    let expected_revision = Some(3);
    let rejections = vec![RejectionRecord {
        org_id: Some(org("acme")),
        actor: make::actor("nobody"),
        target: "GET /orgs".into(),
        code: "unauthenticated".into(),
        count: 4,
        details: None,
    }];
    let quotas = QuotaChanges {
        max_formations: Some(5),
        max_journal_bytes: Some(1 << 20),
        ..QuotaChanges::default()
    };
    let staged = SequencedEvent::Staged { id: hash("staged"), parts: 2 };
    let mut commands = vec![
        ("CreateOrganization", make::create_organization("beta")),
        (
            "UpdateOrganization",
            Command::UpdateOrganization(UpdateOrganization {
                org_id: org_id.clone(),
                expected_revision,
                display_name: Some("New".into()),
                quotas,
            }),
        ),
        (
            "DeleteOrganization",
            Command::DeleteOrganization(DeleteOrganization {
                org_id: org_id.clone(),
                expected_revision,
            }),
        ),
        ("CreateFormation", make::create_formation("acme", "beta", "0A1B2C3D")),
        (
            "UpdateFormation",
            Command::UpdateFormation(UpdateFormation {
                org_id: org_id.clone(),
                app_id: app_id.clone(),
                expected_revision,
                enrollment_policy: Some(EnrollmentPolicy::Open),
                status: Some(FormationStatus::Suspended),
                static_peers: Some(vec!["host:1".into()]),
                enrollment: None,
            }),
        ),
        (
            "CreateFormation-enrollment",
            make::create_formation_with("acme", "beta", "0A1B2C3D", |new| {
                new.enrollment = Some(EnrollmentSettings::default());
            }),
        ),
        (
            "CreateFormation-access",
            make::create_formation_with("acme", "beta", "0A1B2C3D", |new| {
                let mesh_access = Some(MeshAccess::Certified);
                new.enrollment =
                    Some(EnrollmentSettings { mesh_access, ..EnrollmentSettings::default() });
            }),
        ),
        (
            "UpdateFormation-enrollment",
            Command::UpdateFormation(UpdateFormation {
                org_id: org_id.clone(),
                app_id: app_id.clone(),
                expected_revision: None,
                enrollment_policy: None,
                status: None,
                static_peers: None,
                enrollment: Some(EnrollmentSettings::default()),
            }),
        ),
        (
            "DeleteFormation",
            Command::DeleteFormation(DeleteFormation {
                org_id: org_id.clone(),
                app_id: app_id.clone(),
                expected_revision,
                sends_deletions: None,
            }),
        ),
        (
            "CreateSink",
            Command::CreateSink(CreateSink {
                sink_type: kinds().remove(2),
                filter: filter(),
                start: SinkStart::Earliest,
                credentials: Some(make::sealed(1)),
                ..make::new_sink("acme", "S2")
            }),
        ),
        (
            "UpdateSink",
            Command::UpdateSink(UpdateSink {
                expected_revision: None,
                enabled: Some(false),
                sink_type: Some(kinds().remove(0)),
                filter: Some(filter()),
                credentials: Some(make::sealed(1)),
                ..make::sink_change("acme", "S1")
            }),
        ),
        (
            "CreateSink-order",
            Command::CreateSink(CreateSink {
                order: Some(DeliveryOrder::Relaxed),
                ..make::new_sink("acme", "S2")
            }),
        ),
        (
            "UpdateSink-order",
            Command::UpdateSink(UpdateSink {
                order: Some(DeliveryOrder::Strict),
                ..make::sink_change("acme", "S1")
            }),
        ),
        ("ReopenEnrollment", crate::support::enroll::reopen("acme", "alpha", 1)),
        ("SeekSink", make::seek(SeekTarget::Start(SinkStart::Earliest))),
        ("ReportSink", make::report(fence, 5, SinkUpdate::CatchesUp(300))),
        ("RedriveDeadLetters", make::redrive(choice())),
        ("DiscardDeadLetters", make::discard(choice(), "the unit is gone")),
        (
            "SettleDeadLetters",
            make::settle(
                fence,
                DeadLetterReport {
                    dead_lettered: vec![make::refused(300, 1, "400: no such unit")],
                    delivered: vec![4, 500],
                    refused: vec![make::refused(7, 2, "")],
                },
            ),
        ),
        (
            "DeleteSink",
            Command::DeleteSink(DeleteSink {
                org_id: org_id.clone(),
                sink_id: sink_id("S1"),
                expected_revision: None,
            }),
        ),
        (
            "UpdateSettings",
            Command::UpdateSettings(UpdateSettings {
                idempotency_retention_ms: Some(60_000),
                journal_retention_ms: None,
                upgrade: None,
                releases_restored: None,
            }),
        ),
        (
            "UpdateSettings-upgrade",
            Command::UpdateSettings(UpdateSettings {
                upgrade: Some(Upgrade::Manual),
                ..UpdateSettings::default()
            }),
        ),
        (
            "UpdateSettings-release",
            Command::UpdateSettings(UpdateSettings {
                releases_restored: Some(true),
                ..UpdateSettings::default()
            }),
        ),
        ("RecordRejections", Command::RecordRejections(RecordRejections { rejections })),
        (
            "InitializeCluster",
            Command::InitializeCluster(InitializeCluster {
                term: fence.term,
                settings: make::settings(),
            }),
        ),
        ("ClaimEpoch", Command::ClaimEpoch(ClaimEpoch { term: fence.term, node: NodeId(7) })),
        (
            "AppendChanges",
            make::append(
                fence,
                "acme",
                vec![
                    make::batch("alpha", "notes:1", vec![make::change("c1", &[]), change()]),
                    make::batch("alpha", "notes:2", vec![make::snapshot("s", b"saved")]),
                    make::batch("alpha", "notes:3", vec![make::tombstone("t")]),
                ],
            ),
        ),
        (
            "AppendChanges-staged",
            make::append(
                fence,
                "acme",
                vec![DocumentBatch {
                    app_id: app_id.clone(),
                    document: document.clone(),
                    events: vec![staged],
                    sender: None,
                }],
            ),
        ),
        (
            "AppendChanges-extension",
            make::append(
                fence,
                "acme",
                vec![make::batch("alpha", "notes:1", vec![make::extension("x", &[])])],
            ),
        ),
        (
            "StagePart",
            Command::StagePart(StagePart {
                fence,
                org_id: org_id.clone(),
                app_id: app_id.clone(),
                document: document.clone(),
                id: hash("staged"),
                part: 1,
                bytes: vec![1, 2, 3],
            }),
        ),
        (
            "CompactDocument",
            Command::CompactDocument(CompactDocument {
                fence,
                org_id: org_id.clone(),
                app_id: app_id.clone(),
                document,
                through: 1,
                saved: SavedForm::Inline(b"saved".to_vec()),
            }),
        ),
        ("CommitCursors", make::commit(fence, vec![make::advance("acme", "S1", 0, &[(2, 3)])])),
        ("TrimJournal", make::trim(fence, "acme", 0)),
        ("RaiseVersion", Command::RaiseVersion(RaiseVersion { fence, version: FIRST_VERSION })),
        ("RecordPeers", make::remember(fence, "acme", "alpha", vec![make::peer(1, 5)])),
        (
            "RecordPeers-dialect",
            make::remember(
                fence,
                "acme",
                "alpha",
                vec![Peer { dialect: Some(PeerDialect::Named), ..make::peer(1, 5) }],
            ),
        ),
        (
            "ReportKeys",
            Command::ReportKeys(ReportKeys {
                node: NodeId(7),
                keys: vec!["local:0011223344556677".into(), "plaintext".into()],
            }),
        ),
        ("BeginRewrap", make::begin_rewrap("local:0011223344556677")),
        ("ExportCredentials", Command::ExportCredentials(ExportCredentials { org_id, app_id })),
        (
            "RewrapSecrets",
            Command::RewrapSecrets(RewrapSecrets {
                rows: vec![make::rewrapped("acme", "alpha", &make::sealed(1), b"new")],
                after: vec![0x13, 1],
                failed: 1,
                failure: Some("it is damaged".into()),
                ..make::rewrap_step(fence, 300)
            }),
        ),
        (
            "RecordMembership",
            Command::RecordMembership(make::record_membership(fence, make::removal(9))),
        ),
    ];
    commands.extend(enrollment_commands());
    commands
}
