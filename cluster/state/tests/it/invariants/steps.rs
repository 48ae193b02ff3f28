//! Generated steps: small numbers that are turned into commands for the current state.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::record::*;
use peat_gateway_state::version_gates::FIRST_VERSION;
use peat_gateway_state::{Command, Envelope, VERSION, query};
use proptest::prelude::*;

use super::{content, enrolling, sealing};
use crate::support::Cluster;
use crate::support::make::{self, app, doc, org, sink_id};

/// Organizations, formations, sinks and documents use small pools of names, so that steps interact.
pub(crate) const ORGS: [&str; 2] = ["acme", "acmf"];
pub(crate) const APPS: [&str; 2] = ["alpha", "alphb"];
pub(crate) const SINKS: [&str; 2] = ["S1", "S2"];
const DOCUMENTS: [&str; 3] = ["a", "ab", "b:1"];

/// An idempotency key and a body, each from a small pool.
#[derive(Clone, Copy, Debug)]
struct Retry {
    key: u8,
    body: u8,
}

/// A generated command with its context.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    org: usize,
    app: usize,
    sink: usize,
    /// Chooses the action's remaining parameters.
    number: u64,
    /// How far the leader's clock moves before the step, in ms; may be negative.
    clock: i64,
    retry: Option<Retry>,
    /// Whether a leader-only command carries a stale epoch.
    stale: bool,
    action: Action,
}

#[derive(Clone, Debug)]
pub(crate) enum Action {
    CreateOrganization,
    UpdateOrganization,
    DeleteOrganization,
    CreateFormation,
    UpdateFormation,
    DeleteFormation,
    CreateSink,
    UpdateSink,
    DeleteSink,
    Settings,
    RaiseVersion,
    Rejections,
    Initialize,
    Claim,
    Append(Vec<(usize, Vec<u8>)>),
    Stage,
    AppendStaged,
    Compact,
    Commit(Vec<(u64, u64)>),
    Trim,
    DeadLetters,
    Seek,
    Report,
    Peers,
    Members,
    Content(usize),
    Enrolling(enrolling::Action),
    Sealing(sealing::Action),
    /// One of [`crate::evidence::commands`].
    Evidence(usize),
}

pub(crate) fn steps() -> impl Strategy<Value = Vec<Step>> {
    proptest::collection::vec(step(), 1..70)
}

fn document() -> impl Strategy<Value = usize> {
    prop_oneof![1 => Just(0usize), 1 => 0..DOCUMENTS.len()]
}

fn step() -> impl Strategy<Value = Step> {
    // Usually start at the first event, or few events would have their ancestors.
    let start = prop_oneof![3 => Just(0u8), 2 => 0u8..12];
    let events =
        (start, 1u8..6).prop_map(|(start, count)| (start..12.min(start + count)).collect());
    let batches = proptest::collection::vec((document(), events), 1..3);
    let ranges = proptest::collection::vec((0u64..12, 0u64..12), 0..3);
    let action = prop_oneof![
        2 => Just(Action::CreateOrganization),
        1 => Just(Action::UpdateOrganization),
        1 => Just(Action::DeleteOrganization),
        4 => Just(Action::CreateFormation),
        2 => Just(Action::UpdateFormation),
        1 => Just(Action::DeleteFormation),
        3 => Just(Action::CreateSink),
        2 => Just(Action::UpdateSink),
        1 => Just(Action::DeleteSink),
        1 => Just(Action::Settings),
        1 => Just(Action::RaiseVersion),
        1 => Just(Action::Rejections),
        1 => Just(Action::Initialize),
        1 => Just(Action::Claim),
        12 => batches.prop_map(Action::Append),
        1 => Just(Action::Stage),
        1 => Just(Action::AppendStaged),
        3 => Just(Action::Compact),
        5 => ranges.prop_map(Action::Commit),
        3 => Just(Action::Trim),
        4 => Just(Action::DeadLetters),
        1 => Just(Action::Seek),
        1 => Just(Action::Report),
        1 => Just(Action::Peers),
        1 => Just(Action::Members),
        6 => document().prop_map(Action::Content),
        14 => enrolling::actions().prop_map(Action::Enrolling),
        3 => sealing::actions().prop_map(Action::Sealing),
        3 => (0..7_usize).prop_map(Action::Evidence),
    ];
    let retry = (0u8..3, 0u8..2).prop_map(|(key, body)| Some(Retry { key, body }));
    let retry = prop_oneof![2 => Just(None), 1 => retry];
    let clock = prop_oneof![8 => -2i64..50, 1 => Just(70_000i64)];
    // Favor the first name in each pool, so that many steps target the same resources.
    let first = || prop_oneof![3 => Just(0usize), 1 => Just(1usize)];
    let around = (first(), first(), 0..SINKS.len(), 0u64..16, clock, retry);
    let stale = prop_oneof![12 => Just(false), 1 => Just(true)];
    (around, stale, action).prop_map(|((org, app, sink, number, clock, retry), stale, action)| {
        Step { org, app, sink, number, clock, retry, stale, action }
    })
}

impl Step {
    /// Returns the initial version of a cluster whose run begins with this step.
    pub(crate) fn first_version(&self) -> u16 {
        if self.number.is_multiple_of(4) { FIRST_VERSION } else { VERSION }
    }

    /// Moves the clock and returns what the step proposes in this state.
    pub(crate) fn envelope(&self, cluster: &mut Cluster) -> Envelope {
        cluster.now = cluster.now.saturating_add_signed(self.clock);
        let idempotency = self.retry.map(|Retry { key, body }| Idempotency {
            key: format!("k{key}"),
            request_digest: make::hash(&format!("body {body}")),
        });
        Envelope::new(make::actor("admin"), self.command(cluster)).with_idempotency(idempotency)
    }

    fn command(&self, cluster: &mut Cluster) -> Command {
        let Step { number, .. } = *self;
        let org_id = ORGS[self.org];
        let app_id = APPS[self.app];
        let sink = SINKS[self.sink];
        let mut fence = cluster.fence();
        if self.stale {
            fence.epoch = None;
        }
        match &self.action {
            Action::CreateOrganization => {
                let quotas = OrganizationQuotas {
                    max_formations: 1 + (number % 2) as u32,
                    max_cdc_sinks: 1 + (number / 2 % 2) as u32,
                    max_documents_per_formation: 2 + (number / 4 % 2) as u32,
                    max_peers_per_formation: 1 + (number % 3) as u32,
                    max_enrollments_per_hour: 4 + number as u32,
                    max_journal_bytes: if number < 4 { 1500 } else { 1 << 20 },
                };
                make::create_organization_with(org_id, quotas)
            }
            Action::UpdateOrganization => make::set_quotas(
                org_id,
                QuotaChanges {
                    max_formations: Some((number % 3) as u32),
                    max_documents_per_formation: Some((number % 4) as u32),
                    max_journal_bytes: Some(number * 400),
                    ..QuotaChanges::default()
                },
            ),
            Action::DeleteOrganization => make::delete_organization(org_id),
            Action::CreateFormation => {
                make::create_formation(org_id, app_id, &format!("0000000{}", number % 4))
            }
            Action::UpdateFormation => {
                let status = match number % 4 {
                    0 => FormationStatus::Suspended,
                    _ => FormationStatus::Active,
                };
                let policy = match number / 4 {
                    0 => EnrollmentPolicy::Open,
                    1 => EnrollmentPolicy::Controlled,
                    _ => EnrollmentPolicy::Strict,
                };
                Command::UpdateFormation(UpdateFormation {
                    org_id: org(org_id),
                    app_id: app(app_id),
                    expected_revision: None,
                    enrollment_policy: Some(policy),
                    status: Some(status),
                    static_peers: None,
                    enrollment: None,
                })
            }
            Action::DeleteFormation => make::delete_formation(org_id, app_id),
            Action::CreateSink => {
                let start = if number % 2 == 0 { SinkStart::Now } else { SinkStart::Earliest };
                let credentials = (number % 3 == 0).then(|| make::sealed(1));
                let new = make::new_sink(org_id, sink);
                Command::CreateSink(CreateSink { start, credentials, ..new })
            }
            Action::UpdateSink => make::enable_sink(org_id, sink, number % 2 == 0),
            Action::DeleteSink => make::delete_sink(org_id, sink),
            Action::Settings => Command::UpdateSettings(UpdateSettings {
                idempotency_retention_ms: Some(59_990 + number * 2),
                journal_retention_ms: Some(number),
                upgrade: (number % 2 == 0).then_some(Upgrade::Manual),
                releases_restored: None,
            }),
            Action::RaiseVersion => {
                let versions = VERSION + 1 - FIRST_VERSION;
                let version = FIRST_VERSION + number as u16 % versions;
                Command::RaiseVersion(RaiseVersion { fence, version })
            }
            Action::Rejections => make::rejections(&[Some(org_id), None]),
            Action::Initialize => Command::InitializeCluster(InitializeCluster {
                term: cluster.term,
                settings: make::settings(),
            }),
            Action::Claim => {
                // A new leader has a new term, unless it claims again or comes too late.
                cluster.term += number % 2;
                let term = cluster.term + u64::from(self.stale);
                Command::ClaimEpoch(ClaimEpoch { term, node: NodeId(number) })
            }
            Action::Append(batches) => {
                let named = |(document, events): &(usize, Vec<u8>)| {
                    make::batch(app_id, DOCUMENTS[*document], events.iter().map(event).collect())
                };
                make::append(fence, org_id, batches.iter().map(named).collect())
            }
            Action::Stage => {
                let bytes = peat_gateway_state::codec::encode(&event(&3));
                Command::StagePart(StagePart {
                    fence,
                    org_id: org(org_id),
                    app_id: app(app_id),
                    document: doc(DOCUMENTS[0]),
                    id: make::sha256(&bytes),
                    part: 0,
                    bytes,
                })
            }
            Action::AppendStaged => {
                let id = make::sha256(&peat_gateway_state::codec::encode(&event(&3)));
                let events = vec![SequencedEvent::Staged { id, parts: 1 }];
                let document = doc(DOCUMENTS[0]);
                let batch = DocumentBatch { app_id: app(app_id), document, events, sender: None };
                make::append(fence, org_id, vec![batch])
            }
            Action::Compact => Command::CompactDocument(CompactDocument {
                fence,
                org_id: org(org_id),
                app_id: app(app_id),
                document: doc(DOCUMENTS[(number % 2) as usize]),
                through: number % 5,
                saved: SavedForm::Inline(vec![number as u8; 9]),
            }),
            Action::Commit(ranges) => {
                let acknowledged = self.position(cluster).saturating_add(number % 5);
                let mut ahead = Vec::new();
                let mut above = acknowledged + 1;
                for (gap, length) in ranges {
                    // A gap of 0 makes an advance that must be dropped.
                    ahead.push((above + gap % 3, above + gap % 3 + length % 3));
                    above += gap % 3 + length % 3 + 1;
                }
                // Sometimes the cursor tries to move backward.
                let acknowledged = acknowledged.saturating_sub(number / 12);
                make::commit(fence, vec![make::advance(org_id, sink, acknowledged, &ahead)])
            }
            Action::Trim => {
                make::trim(fence, org_id, self.position(cluster) + u64::from(number > 12))
            }
            Action::Seek => {
                let starts = [SinkStart::Now, SinkStart::Earliest, SinkStart::Snapshot];
                let to = starts
                    .get(number as usize % 4)
                    .copied()
                    .map_or(SeekTarget::Sequence(number), SeekTarget::Start);
                Command::SeekSink(SeekSink {
                    org_id: org(org_id),
                    sink_id: sink_id(sink),
                    expected_revision: None,
                    to,
                })
            }
            Action::Report => {
                let org_id = org(org_id);
                let sink_id = sink_id(sink);
                let stored =
                    query::sink(&cluster.rows, &org_id, &sink_id).expect("rows in memory are read");
                let update = match number % 3 {
                    0 => SinkUpdate::Tried {
                        attempts: vec![make::attempt(number)],
                        last_failure: None,
                    },
                    1 => SinkUpdate::CatchesUp(number),
                    _ => SinkUpdate::Halted(HaltCause::LettersFull),
                };
                Command::ReportSink(ReportSink {
                    fence,
                    org_id,
                    sink_id,
                    revision: stored.map_or(0, |sink| sink.revision),
                    update,
                })
            }
            Action::DeadLetters => {
                let next = self.position(cluster) + 1;
                let org_id = org(org_id);
                let sink_id = sink_id(sink);
                let choice = DeadLetterSelector { from: Some(0), ..DeadLetterSelector::default() };
                let reason = "over".to_owned();
                let report = match number % 6 {
                    0 => {
                        return Command::RedriveDeadLetters(RedriveDeadLetters {
                            org_id,
                            sink_id,
                            choice,
                        });
                    }
                    1 => {
                        let discard = DiscardDeadLetters { org_id, sink_id, choice, reason };
                        return Command::DiscardDeadLetters(discard);
                    }
                    2 => DeadLetterReport {
                        delivered: vec![next - 1, 1],
                        ..DeadLetterReport::default()
                    },
                    tries => DeadLetterReport {
                        dead_lettered: [next + number % 2, next + 2]
                            .map(|sequence| make::refused(sequence, tries as u32 - 3, "no"))
                            .into(),
                        refused: vec![make::refused(1, 1, "again")],
                        ..DeadLetterReport::default()
                    },
                };
                Command::SettleDeadLetters(SettleDeadLetters { fence, org_id, sink_id, report })
            }
            Action::Peers => {
                let dialect = (number % 3 == 0).then_some(PeerDialect::Keyless);
                let peer = Peer { dialect, ..make::peer(number as u32, cluster.now) };
                make::remember(fence, org_id, app_id, vec![peer])
            }
            Action::Content(document) => content::command(
                fence,
                org_id,
                app_id,
                sink,
                DOCUMENTS[*document],
                number,
                cluster.next_index(),
            ),
            Action::Enrolling(action) => action.command(cluster, org_id, app_id, number),
            Action::Evidence(which) => {
                crate::evidence::commands(cluster, fence, org_id)[*which].clone()
            }
            Action::Sealing(action) => action.command(cluster, fence, org_id, app_id, number),
            Action::Members => {
                let change = match number % 3 {
                    0 => make::removal(number),
                    1 => MembershipChange::Add(make::member_record(number / 2)),
                    _ => MembershipChange::Finish,
                };
                Command::RecordMembership(make::record_membership(fence, change))
            }
        }
    }

    /// Returns the acknowledged sequence of the step's sink.
    fn position(&self, cluster: &Cluster) -> u64 {
        query::cursor(&cluster.rows, &org(ORGS[self.org]), &sink_id(SINKS[self.sink]))
            .expect("rows in memory are read")
            .map_or(0, |cursor| cursor.acknowledged)
    }
}

/// 0 to 7 are a chain with a branch, one of them an extension; then two snapshots and two tombstones.
fn event(number: &u8) -> NewEvent {
    match number {
        0 => make::change("c0", &[]),
        3 => make::extension("c3", &["c2"]),
        4 => make::change("c4", &["c2"]),
        5 => make::change("c5", &["c3", "c4"]),
        1..=7 => make::change(&format!("c{number}"), &[&format!("c{}", number - 1)]),
        8 | 9 => make::snapshot(&format!("s{number}"), &[*number; 20]),
        _ => make::tombstone(&format!("t{number}")),
    }
}
