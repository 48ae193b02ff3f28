//! Cluster versions: the version that each command requires, rejections, and raising the version (INV-10).

use std::collections::BTreeSet;

use peat_gateway_state::apply::ApplyError;
use peat_gateway_state::command::*;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::proxied_sinks_from;
use peat_gateway_state::record::{AuditAction, ClusterSettings, Peer, PeerDialect};
use peat_gateway_state::version_gates::FIRST_VERSION;
use peat_gateway_state::{Command, Envelope, Outcome, RejectionKind, VERSION, codec, query};

use crate::samples;
use crate::support::{Cluster, make};

/// The variants that the first release supports. Never add to this list.
const FIRST_RELEASE: &[&str] = &[
    "AppendChanges",
    "BeginRewrap",
    "ClaimEpoch",
    "CommitCursors",
    "CompactDocument",
    "CreateFormation",
    "CreateOrganization",
    "CreateSink",
    "CreateToken",
    "DeleteFormation",
    "DeleteOrganization",
    "DeleteSink",
    "DeleteToken",
    "DenyEnrollment",
    "ExportCredentials",
    "InitializeCluster",
    "IssueCertificate",
    "RaiseVersion",
    "RecordMembership",
    "RecordPeers",
    "RecordRejections",
    "RenewCertificate",
    "ReportKeys",
    "RequestEnrollment",
    "RevokeCertificate",
    "RevokeToken",
    "RewrapSecrets",
    "StagePart",
    "TrimJournal",
    "UpdateFormation",
    "UpdateOrganization",
    "UpdateSettings",
    "UpdateSink",
];

fn raise(cluster: &Cluster, version: u16) -> Command {
    Command::RaiseVersion(RaiseVersion { fence: cluster.fence(), version })
}

/// A command that requires version 5.
fn remember(cluster: &Cluster) -> Command {
    let peer = Peer { dialect: Some(PeerDialect::Named), ..make::peer(1, 5) };
    make::remember(cluster.fence(), "acme", "alpha", vec![peer])
}

fn version(cluster: &Cluster) -> u16 {
    query::settings(&cluster.rows).expect("rows are read").expect("settings exist").version
}

#[test]
fn commands_unknown_to_the_first_release_need_a_newer_version() {
    let mut seen = BTreeSet::new();
    for (label, command) in samples::commands(Cluster::new().fence()) {
        let variant = label.split('-').next().unwrap();
        let needed = command.minimum_version();
        if !FIRST_RELEASE.contains(&variant) {
            assert!(needed > FIRST_VERSION, "{label} claims that the first release supports it");
        }
        assert!(needed <= VERSION, "{label} needs a newer version than this build supports");
        let envelope = Envelope::new(make::actor("admin"), command);
        assert_eq!(Envelope::version_of(&codec::encode(&envelope)), Some(needed), "{label}");
        if FIRST_RELEASE.contains(&label) {
            assert_eq!(needed, FIRST_VERSION, "{label} no longer works with the first release");
            seen.insert(label);
        }
    }
    assert_eq!(seen.into_iter().collect::<Vec<_>>(), FIRST_RELEASE);
}

#[test]
fn command_forms_unknown_to_the_first_release_need_a_newer_version() {
    let commands = samples::commands(Cluster::new().fence()).into_iter();
    let newer: Vec<_> = commands
        .map(|(label, command)| (label, command.minimum_version()))
        .filter(|(_, needed)| *needed > FIRST_VERSION)
        .collect();
    let expected = [
        ("CreateFormation-access", 6),
        ("CreateSink-order", 6),
        ("UpdateSink-order", 6),
        ("ReopenEnrollment", 7),
        ("SeekSink", 6),
        ("ReportSink", 6),
        ("RedriveDeadLetters", 6),
        ("DiscardDeadLetters", 6),
        ("SettleDeadLetters", 6),
        ("UpdateSettings-release", 6),
        ("AppendChanges-extension", 5),
        ("RecordPeers-dialect", 5),
        ("ChangeRule", 7),
    ];
    assert_eq!(newer, expected);
}

#[test]
fn invalid_envelope_bytes_have_no_version() {
    for bytes in [&[][..], &[0x84], &[0x84, 0x61, b'x'], &[0x01]] {
        assert_eq!(Envelope::version_of(bytes), None, "{bytes:?}");
    }
}

#[test]
fn command_newer_than_the_cluster_is_rejected_until_the_version_is_raised() {
    let mut cluster = Cluster::with_acme_at(FIRST_VERSION);
    let before = cluster.rows.clone();
    let Outcome::Rejected(rejection) = cluster.send(remember(&cluster)).outcome else {
        panic!("the command was not rejected")
    };
    assert_eq!(
        (rejection.code.as_str(), rejection.kind),
        (code::VERSION_NOT_ENABLED, RejectionKind::Unavailable)
    );
    assert!(
        rejection.detail.contains("needs cluster version 5, but the cluster is at version 4"),
        "{rejection:?}"
    );
    assert_eq!(cluster.rows, before);

    cluster.done(raise(&cluster, 5));
    assert_eq!(version(&cluster), 5);
    cluster.done(remember(&cluster));
    let peers = query::peers(&cluster.rows, &make::org("acme"), &make::app("alpha")).unwrap();
    assert_eq!(peers[0].dialect, Some(PeerDialect::Named));
}

#[test]
fn version_is_raised_once_with_its_audit_entry_and_never_lowered() {
    let mut cluster = Cluster::new_at(4);
    for (requested, expected) in [(4, 4), (5, 5), (5, 5), (4, 5)] {
        cluster.done(raise(&cluster, requested));
        assert_eq!(version(&cluster), expected);
    }
    let entries = query::audit_entries(&cluster.rows, None, None, usize::MAX).unwrap();
    let raised: Vec<_> =
        entries.iter().filter(|entry| entry.action == AuditAction::RaiseVersion).collect();
    assert_eq!(raised.len(), 1);
    assert_eq!((raised[0].target.as_str(), raised[0].result.as_str()), ("version/5", "done"));
}

#[test]
fn cluster_initialized_below_the_first_version_is_not_applied() {
    let settings = ClusterSettings { version: FIRST_VERSION - 1, ..make::settings() };
    let command = Command::InitializeCluster(InitializeCluster { term: 1, settings });
    let bytes = codec::encode(&Envelope::new(make::actor("admin"), command));
    let error = Cluster::empty().apply_bytes(bytes).unwrap_err();
    assert!(matches!(error, ApplyError::TooOld { index: 1, version: 3 }), "{error}");
}

#[test]
fn build_without_the_new_version_stops_at_the_entry_that_raises_it() {
    let mut cluster = Cluster::new();
    let command = raise(&cluster, VERSION + 1);
    let index = cluster.next_index();
    let before = cluster.rows.clone();
    let envelope = Envelope::new(make::actor("admin"), command);
    let error = cluster.apply_bytes(codec::encode(&envelope)).unwrap_err();
    assert!(matches!(error, ApplyError::Unknown { index: at, .. } if at == index), "{error}");
    assert_eq!(cluster.rows, before);

    let settings = ClusterSettings { version: VERSION + 1, ..make::settings() };
    let command = Command::InitializeCluster(InitializeCluster { term: 1, settings });
    let envelope = Envelope::new(make::actor("admin"), command);
    assert!(Cluster::empty().apply_bytes(codec::encode(&envelope)).is_err());
}

#[test]
fn only_sinks_that_are_created_after_the_upgrade_use_a_proxy_by_default() {
    let mut cluster = Cluster::with_acme_at(9);
    let is_proxied = |cluster: &Cluster, id| {
        let sink =
            query::sink(&cluster.rows, &make::org("acme"), &make::sink_id(id)).unwrap().unwrap();
        sink.created_at >= proxied_sinks_from(&cluster.rows).unwrap()
    };
    cluster.done(make::create_sink("acme", "OLD"));
    assert!(!is_proxied(&cluster, "OLD"));
    cluster.done(Command::RaiseVersion(RaiseVersion { fence: cluster.fence(), version: 10 }));
    cluster.now += 1000;
    cluster.done(make::create_sink("acme", "NEW"));
    assert_eq!(["OLD", "NEW"].map(|id| is_proxied(&cluster, id)), [false, true]);
}
