//! Golden bytes: every later build must decode what an earlier build wrote, and re-encode it identically.
//!
//! `tests/golden/<Type>.hex` has one line per sample: `v1 <label> <hex>`. An enum's label starts with the
//! variant's name. A type or variant in the sources without golden bytes fails the test. `UPDATE=1` adds
//! missing samples and never changes existing ones.

mod callers;
mod content;
mod coverage;
mod dead_letters;
mod delivery;
mod divergence;
mod enrollment;
mod evidence;
mod history;
mod images;
mod import;
mod ingress;
mod lifecycle;
mod links;
mod monitoring;
mod peat_node;
mod recovery;
mod recovery_log;
mod rejections;
mod relocation;
mod repairs;
mod safe_defaults;
mod samples;
mod sealing;
mod skips;
mod tenants;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use peat_gateway_state::command::*;
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::ids::{Epoch, NodeId};
use peat_gateway_state::record::*;
use peat_gateway_state::{
    Command, Envelope, Outcome, Rejection, RejectionKind, codec, outcome::code,
};

pub(crate) use self::enrollment::commands as enrollment_commands;
use self::samples::{Extension, Samples, variant_name};
use self::tenants::{formation, organization, quotas};
use crate::samples::commands;
use crate::support::make::{self, app, doc, hash, org, sink_id};

pub(crate) fn kinds() -> Vec<SinkKind> {
    vec![
        SinkKind::File { name: "out".into() },
        SinkKind::Webhook { url: "https://example.org/hook".into() },
        SinkKind::Nats { url: "nats://example.org:4222".into(), subject_prefix: "cdc".into() },
    ]
}

pub(crate) fn filter() -> SinkFilter {
    SinkFilter {
        app_ids: vec![app("alpha")],
        collections: vec!["notes".into()],
        key_prefixes: None,
        kinds: None,
    }
}

fn sink() -> Sink {
    Sink {
        sink_id: sink_id("S1"),
        org_id: org("acme"),
        sink_type: SinkKind::File { name: "out".into() },
        enabled: true,
        created_at: 1,
        revision: 2,
        filter: filter(),
        order: None,
        attempts_max: None,
        halt: None,
        changed: None,
        name: None,
        credentials_set_at: None,
        unwrap_value: None,
        device_time: None,
        payload: None,
        redaction: None,
    }
}

pub(crate) fn change() -> NewEvent {
    make::change("c2", &["c1"])
}

fn rejection() -> Rejection {
    Rejection::new(RejectionKind::Conflict, code::ALREADY_EXISTS, "it exists already")
}

fn samples() -> Samples {
    let mut samples = Samples::default();
    let fence = Fence { term: 3, epoch: Some(Epoch(300)) };
    for (label, command) in commands(fence) {
        samples.add(label, &command);
    }
    command_parts(&mut samples, fence);
    records(&mut samples);
    enrollment::add(&mut samples);
    callers::add(&mut samples);
    lifecycle::add(&mut samples);
    dead_letters::add(&mut samples);
    delivery::add(&mut samples);
    evidence::add(&mut samples);
    sealing::add(&mut samples);
    images::add(&mut samples);
    import::add(&mut samples);
    peat_node::add(&mut samples);
    rejections::add(&mut samples);
    repairs::add(&mut samples);
    samples.add_variants(&[
        Outcome::Done,
        Outcome::Organization(organization()),
        Outcome::Formation(formation()),
        Outcome::Sink(Box::new(sink())),
        Outcome::EpochClaimed(Epoch(300)),
        Outcome::Appended { first: 1, last: 2, known: 3 },
        Outcome::Rejected(rejection()),
    ]);
    samples.add("full", &rejection());
    use RejectionKind as Kind;
    samples.add_variants(&[
        Kind::Invalid,
        Kind::NotFound,
        Kind::Conflict,
        Kind::PreconditionFailed,
    ]);
    samples.add_variants(&[Kind::TooMany, Kind::Fenced, Kind::Unavailable]);
    let mut state = StateHash::default();
    state.add(peat_gateway_state::Space::Organization, b"key", b"value");
    samples.add("full", &state);
    samples
}

/// Adds samples of the commands' structs; the commands themselves are variants of `Command`.
fn command_parts(samples: &mut Samples, fence: Fence) {
    for (_, command) in commands(fence) {
        match command {
            Command::CreateOrganization(c) => samples.add("full", &c),
            Command::UpdateOrganization(c) => {
                samples.add("full", &c);
                samples.add("full", &c.quotas);
            }
            Command::DeleteOrganization(c) => samples.add("full", &c),
            Command::CreateFormation(c)
                if c.enrollment.is_some_and(|settings| settings.mesh_access.is_some()) =>
            {
                samples.add("access", &c);
            }
            Command::CreateFormation(c) if c.enrollment.is_some() => samples.add("enrollment", &c),
            Command::CreateFormation(mut c) => {
                samples.add("full", &c);
                c.shared_port_key = Some(make::sealed(1));
                samples.add("shared_port", &c);
            }
            Command::UpdateFormation(c) if c.enrollment.is_some() => samples.add("enrollment", &c),
            Command::UpdateFormation(c) => samples.add("full", &c),
            Command::DeleteFormation(c) => samples.add("full", &c),
            Command::CreateSink(c) if c.order.is_some() => samples.add("order", &c),
            Command::CreateSink(c) => samples.add("full", &c),
            Command::UpdateSink(c) if c.order.is_some() => samples.add("order", &c),
            Command::UpdateSink(c) => samples.add("full", &c),
            Command::RedriveDeadLetters(c) => {
                samples.add("full", &c);
                samples.add("full", &c.choice);
            }
            Command::DiscardDeadLetters(c) => samples.add("full", &c),
            Command::SettleDeadLetters(c) => {
                samples.add("full", &c);
                samples.add("full", &c.report);
                samples.add("full", &c.report.dead_lettered[0]);
            }
            Command::ChangeAccess(c) => samples.add_variants(&[*c]),
            Command::SeekSink(c) => samples.add("full", &c),
            Command::ReportSink(c) => samples.add("full", &c),
            Command::DeleteSink(c) => samples.add("full", &c),
            Command::UpdateSettings(c) if c.upgrade.is_some() => samples.add("upgrade", &c),
            Command::UpdateSettings(c) if c.releases_restored.is_some() => {
                samples.add("release", &c);
            }
            Command::UpdateSettings(c) => samples.add("full", &c),
            Command::RecordRejections(c) => {
                samples.add("full", &c);
                samples.add("full", &c.rejections[0]);
            }
            Command::IssueCertificate(c) => samples.add("full", &c),
            Command::RenewCertificate(c) => samples.add("full", &c),
            Command::RevokeCertificate(c) if c.subject.is_some() => samples.add("subject", &c),
            Command::RevokeCertificate(c) => samples.add("full", &c),
            Command::CreateToken(c) => samples.add("full", &c),
            Command::RevokeToken(c) => samples.add("full", &c),
            Command::ChangeRule(c) => samples.add("full", &c),
            Command::DeleteToken(c) => samples.add("full", &c),
            Command::RequestEnrollment(c) => samples.add("full", &c),
            Command::DenyEnrollment(c) => samples.add("full", &c),
            Command::ReopenEnrollment(c) => samples.add("full", &c),
            Command::InitializeCluster(c) => samples.add("full", &c),
            Command::ClaimEpoch(c) => samples.add("full", &c),
            Command::AppendChanges(c) if c.batches.len() > 1 => {
                samples.add("full", &c);
                samples.add("full", &c.batches[0]);
            }
            Command::AppendChanges(c) => match &c.batches[0].events[0] {
                SequencedEvent::Staged { .. } => samples.add("staged", &c),
                SequencedEvent::Inline(_) => samples.add("extension", &c),
            },
            Command::StagePart(c) => samples.add("full", &c),
            Command::CompactDocument(c) => samples.add("full", &c),
            Command::CommitCursors(c) => {
                samples.add("full", &c);
                samples.add("full", &c.advances[0]);
            }
            Command::TrimJournal(c) => samples.add("full", &c),
            Command::RecordPeers(c) if c.peers[0].dialect.is_some() => {
                samples.add("dialect", &c);
                samples.add("dialect", &c.peers[0]);
            }
            Command::RecordPeers(c) => samples.add("full", &c),
            Command::RaiseVersion(c) => samples.add("full", &c),
            Command::RecordMembership(c) => samples.add("full", &c),
            Command::ReportKeys(c) => samples.add("full", &c),
            Command::BeginRewrap(c) => samples.add("full", &c),
            Command::ExportCredentials(c) => samples.add("full", &c),
            Command::RewrapSecrets(c) => {
                samples.add("full", &c);
                samples.add("full", &c.rows[0]);
            }
            other => evidence::add_parts(samples, other),
        }
    }
    let member = make::member_record(9);
    samples.add("full", &member);
    samples.add_variants(&[
        MembershipChange::Add(member.clone()),
        MembershipChange::Promote { node: NodeId(8), replaces: Some(member.clone()) },
        make::removal(9),
        MembershipChange::Update(member),
        MembershipChange::Finish,
        MembershipChange::Transfer { to: Some(NodeId(8)) },
    ]);
    let idempotency = Idempotency { key: "k".into(), request_digest: hash("body") };
    let command = make::create_organization("acme");
    let envelope = Envelope::new(make::actor("admin"), command);
    samples.add("plain", &envelope);
    samples.add("with-idempotency", &envelope.with_idempotency(Some(idempotency.clone())));
    samples.add("full", &idempotency);
    samples.add("full", &make::actor("admin"));
    samples.add("full", &fence);
    history::add(samples, fence);
    ingress::add(samples, fence);
    links::add(samples, fence);
    monitoring::add(samples, fence);
    content::add(samples, fence);
    safe_defaults::add(samples);
    skips::add(samples, fence);
    recovery::add(samples);
    recovery_log::add(samples, fence);
    relocation::add(samples, fence);
    samples.add("full", &change());
    let bodies = [
        change(),
        make::snapshot("s", b"saved"),
        make::tombstone("t"),
        make::extension("x", &["c1"]),
    ];
    samples.add_variants(&bodies.map(|event| event.body));
    samples.add_variants(&[
        SequencedEvent::Inline(change()),
        SequencedEvent::Staged { id: hash("x"), parts: 2 },
    ]);
    samples.add_variants(&[
        SavedForm::Inline(vec![1, 2]),
        SavedForm::Staged { id: hash("x"), parts: 2 },
    ]);
}

fn records(samples: &mut Samples) {
    use AuditAction as Action;
    samples.add("full", &quotas());
    samples.add("full", &organization());
    samples.add(
        "full",
        &OrganizationCounters {
            formations: 1,
            sinks: 2,
            journal_last: 300,
            journal_trimmed: 4,
            journal_bytes: 70_000,
            numbered_through: None,
            missed_deletions: None,
        },
    );
    samples.add("full", &formation());
    let enrollment = Some(EnrollmentSettings::default());
    samples.add("enrollment", &Formation { enrollment, ..formation() });
    samples.add("slot", &Formation { mesh_slot: Some(300), ..formation() });
    samples.add("shared_port", &Formation { shared_port: Some(true), ..formation() });
    samples.add("full", &MeshIdOwner { org_id: org("acme"), app_id: app("alpha") });
    samples.add("full", &make::peer(1, 5));
    samples.add("full", &make::sealed(1));
    samples.add("full", &sink());
    samples.add("full", &filter());
    let ahead = vec![(9, 10), (12, 300)];
    let cursor =
        Cursor { acknowledged: 7, ahead, epoch: Epoch(300), updated_at: 5, ..Cursor::default() };
    samples.add("full", &cursor);
    samples.add_variants(&kinds());
    samples.add_variants(&[SinkStart::Now, SinkStart::Earliest]);
    samples.add_variants(&[
        EnrollmentPolicy::Open,
        EnrollmentPolicy::Controlled,
        EnrollmentPolicy::Strict,
    ]);
    samples.add_variants(&[FormationStatus::Active, FormationStatus::Suspended]);
    samples.add_variants(&[
        PeerDialect::Versioned,
        PeerDialect::Unversioned,
        PeerDialect::Named,
        PeerDialect::Keyless,
    ]);
    samples.add_variants(&[EventKind::Change, EventKind::Snapshot, EventKind::Tombstone]);
    samples.add_variants(&[Action::InitializeCluster, Action::ClaimEpoch, Action::Rejected]);
    samples.add_variants(&[
        Action::CreateOrganization,
        Action::UpdateOrganization,
        Action::DeleteOrganization,
    ]);
    samples.add_variants(&[
        Action::CreateFormation,
        Action::UpdateFormation,
        Action::DeleteFormation,
    ]);
    samples.add_variants(&[Action::CreateSink, Action::UpdateSink, Action::DeleteSink]);
    samples.add_variants(&[Action::UpdateSettings, Action::RaiseVersion]);
    samples.add_variants(&[Action::RestoreCluster, Action::ReleaseCluster]);
    samples.add_variants(&[Upgrade::Auto, Upgrade::Manual]);
    samples.add_variants(&[Action::AddMember, Action::PromoteMember, Action::RemoveMember]);
    samples.add_variants(&[
        Action::UpdateMember,
        Action::FinishMembership,
        Action::TransferLeadership,
    ]);
    let removed = RemovedNode {
        node: NodeId(9),
        name: "node-9".into(),
        peer_address: "host:7400".into(),
        removed_at: 1_700_000_000_000,
        index: 300,
    };
    samples.add("full", &removed);
    let head = AuditHead { number: 2, hash: evidence::entry(None).hash };
    samples.add("full", &head);
    samples.add("full", &OrganizationRow { organization: organization(), audit_head: Some(head) });
    samples.add("full", &make::settings());
    let upgrade = Some(Upgrade::Manual);
    samples.add("upgrade", &ClusterSettings { upgrade, ..make::settings() });
    samples.add("full", &ClusterEpoch { epoch: Epoch(300), node: NodeId(7), term: 3 });
    samples.add("full", &ClusterClock { now: 1_700_000_000_000, forgotten_before: 5 });
    samples.add(
        "full",
        &ClusterOrigin {
            cluster_id: [7; 16],
            index: 300,
            state_hash: hash("state"),
            generation: 2,
            restored_at: 1_700_000_000_000,
            as_of: None,
            is_held: None,
        },
    );
    let held = ClusterOrigin { as_of: Some(5), is_held: Some(true), ..ClusterOrigin::default() };
    samples.add("held", &held);
    let outcome = codec::encode(&Outcome::Done);
    let request_digest = hash("body");
    samples.add("full", &IdempotencyRecord { request_digest, outcome, index: 3, expires_at: 9 });
    samples.add(
        "full",
        &Document {
            heads: vec![hash("h")],
            document_sequence: 5,
            changes: 2,
            bytes: 300,
            base_parts: 1,
            deleted: false,
            last_modified: 9,
            base_sequence: 3,
            ..Document::default()
        },
    );
    samples.add("full", &StoredChange { hash: hash("c1"), bytes: vec![1, 2] });
    let change = |name: &str| StoredChange { hash: hash(name), bytes: vec![1, 2] };
    samples.add("one", &ChangeRow::of(vec![change("c1")]).expect("a change"));
    samples.add("three", &ChangeRow::of(["c1", "c2", "c3"].map(change).into()).expect("changes"));
    samples.add_variants(&[RowForm::Shared]);
    let event = RunEvent {
        change_hash: hash("c1"),
        patches: b"[]".to_vec(),
        wrapping: None,
        images: None,
        device_time: None,
    };
    samples.add("full", &event);
    let run = EventRun {
        app_id: app("alpha"),
        document: doc("notes:1"),
        kind: EventKind::Change,
        actor: "a1".into(),
        observed_at: 9,
        document_sequence: 5,
        events: vec![event],
        provenance: None,
    };
    samples.add("full", &run);
    divergence::add(samples, &run);
    samples.add("runs", &JournalRow { first_sequence: 300, unused: [], runs: vec![run] });
}

/// Returns every sample of a command. The golden files have one for each variant, also of the nested enums.
pub(crate) fn all_commands() -> Vec<Command> {
    fn of<T: for<'b> minicbor::Decode<'b, ()>>(samples: &Samples, name: &str) -> Vec<T> {
        let decode =
            |(_, bytes, _): &(_, Vec<u8>, _)| codec::decode_exact(bytes).expect("a sample");
        samples.0[name].iter().map(decode).collect()
    }
    let samples = samples();
    let access = of::<ChangeAccess>(&samples, "ChangeAccess").into_iter();
    of::<Command>(&samples, "Command")
        .into_iter()
        .chain(of::<Extension>(&samples, "Extension").into_iter().map(|nested| nested.0))
        .chain(access.map(|change| Command::ChangeAccess(Box::new(change))))
        .chain(of::<ChangeLifecycle>(&samples, "ChangeLifecycle").into_iter().map(Into::into))
        .collect()
}

fn crate_root() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it when it runs tests").into()
}

fn golden_file(name: &str) -> PathBuf {
    crate_root().join("tests/golden").join(format!("{name}.hex"))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unhex(text: &str) -> Vec<u8> {
    let digits = text.as_bytes().chunks(2);
    let byte = |pair: &[u8]| {
        let pair = std::str::from_utf8(pair).expect("golden files are ASCII");
        u8::from_str_radix(pair, 16).expect("golden bytes are hex")
    };
    digits.map(byte).collect()
}

/// The lines of a golden file by version and label.
fn read_golden(name: &str) -> BTreeMap<String, Vec<u8>> {
    let text = fs::read_to_string(golden_file(name)).unwrap_or_default();
    let line = |line: &str| {
        let (label, bytes) = line.rsplit_once(' ').expect("a line has three fields");
        (label.to_owned(), unhex(bytes))
    };
    text.lines().map(line).collect()
}

#[test]
fn golden_bytes_of_every_type_are_read_and_written_the_same() {
    let update = std::env::var_os("UPDATE").is_some();
    for (name, samples) in samples().0 {
        let mut golden = read_golden(&name);
        for (label, bytes, check) in samples {
            let key = format!("v1 {label}");
            if update && !golden.contains_key(&key) {
                golden.insert(key.clone(), bytes.clone());
            }
            let Some(written) = golden.get(&key) else {
                panic!("{name} has no golden bytes '{key}'; write them with UPDATE=1")
            };
            assert_eq!(hex(written), hex(&bytes), "the encoding of {name} '{key}' has changed");
            assert_eq!(&check(written).unwrap(), written, "{name} '{key}'");
        }
        if update {
            let lines = golden.iter().map(|(key, bytes)| format!("{key} {}\n", hex(bytes)));
            fs::write(golden_file(&name), lines.collect::<String>()).unwrap();
        }
    }
}
