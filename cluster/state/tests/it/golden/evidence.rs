//! Samples of audit entries, auxiliary audit records, and jobs.

use peat_gateway_state::command::*;
use peat_gateway_state::record::*;
use peat_gateway_state::version_gates::FIRST_VERSION;

use super::Samples;
use crate::support::Cluster;
use crate::support::enroll::key;
use crate::support::make::{self, hash, org, sink_id};

pub(super) fn add(samples: &mut Samples) {
    use AuditAction as Action;
    let cluster = Cluster::with_acme_at(FIRST_VERSION);
    let commands = crate::evidence::commands(&cluster, cluster.fence(), "acme");
    samples.add_variants(&commands);
    commands.into_iter().for_each(|command| add_parts(samples, command));
    let detail =
        AuditDetail { before: Some("strict".into()), ..AuditDetail::new("order", "relaxed") };
    samples.add("full", &detail);
    samples.add("full", &entry(None));
    samples.add("details", &entry(Some(vec![detail])));
    samples.add("full", &Arrival { at: 1_700_000_000_000, sender: key(1), clock_reading: None });
    samples.add(
        "sender",
        &DocumentBatch { sender: Some(key(1)), ..make::batch("alpha", "notes:1", Vec::new()) },
    );
    let envelope = Envelope::new(make::actor("admin"), Command::StartJob(StartJob::Backup));
    samples.add("reason", &envelope.with_reason(Some("before the move".into())));
    let redrive = JobTask::Redrive { sink_id: sink_id("S1"), sequences: vec![7, 300] };
    samples.add_variants(&[redrive, JobTask::Verify(AuditHead::default()), JobTask::Backup]);
    samples.add_variants(&[
        JobState::Running,
        JobState::Done,
        JobState::Failed,
        JobState::Cancelled,
    ]);
    samples.add_variants(&[
        Action::ReadDocument,
        Action::ReadJournal,
        Action::ReadDeadLetter,
        Action::TestSink,
    ]);
    samples.add_variants(&[
        Action::ExportAudit,
        Action::Checkpoint,
        Action::ChangeForwarding,
        Action::ChangeJob,
    ]);
}

/// Adds the components of one of these commands, and the record that the command writes.
pub(super) fn add_parts(samples: &mut Samples, command: Command) {
    let org_id = Some(org("acme"));
    match command {
        Command::RecordAccesses(c) => {
            samples.add("full", &c);
            samples.add("full", &c.accesses[0]);
        }
        Command::SignAudit(c) => {
            samples.add("full", &c);
            samples.add("full", &c.checkpoint);
        }
        Command::SetForwarding(c) => {
            samples.add("full", &c);
            let settings = c.settings.expect("the sample configures forwarding");
            samples.add("full", &settings);
            samples.add(
                "full",
                &Forwarding { org_id, settings, revision: 30, failure: Some("502".into()) },
            );
        }
        Command::ReportForwarding(c) => samples.add("full", &c),
        Command::StartJob(c) => samples.add_variants(&[c, StartJob::Backup]),
        Command::CancelJob(c) => samples.add("full", &c),
        Command::ReportJob(c) => {
            samples.add("full", &c);
            samples.add("full", &c.progress);
            let task = JobTask::Backup;
            let progress = c.progress;
            let began_by = "admin".into();
            samples.add(
                "full",
                &Job {
                    org_id,
                    index: 30,
                    task,
                    total: 2,
                    progress,
                    began_at: 5,
                    began_by,
                    finished_at: Some(7),
                },
            );
        }
        other => panic!("the parts of {other:?} have no samples"),
    }
}

pub(super) fn entry(details: Option<Vec<AuditDetail>>) -> AuditEntry {
    let entry = AuditEntry {
        number: 2,
        time: 1_700_000_000_000,
        index: 30,
        actor: make::actor("admin"),
        action: AuditAction::CreateSink,
        target: "sink/acme/S1".into(),
        result: "done".into(),
        count: 1,
        previous: hash("previous"),
        hash: hash(""),
        details,
    };
    AuditEntry { hash: peat_gateway_state::audit::entry_hash(&entry), ..entry }
}
