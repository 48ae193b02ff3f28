//! Audit entry details, accesses, checkpoints, audit forwarding and jobs.

use peat_gateway_state::command::*;
use peat_gateway_state::record::*;
use peat_gateway_state::version_gates::IDENTITY_FROM;
use peat_gateway_state::{Command, Envelope, Space, query};

use crate::support::Cluster;
use crate::support::enroll::{self, key};
use crate::support::make::{self, org};

/// Returns one command of each kind, built for an organization's current state.
pub(crate) fn commands(cluster: &Cluster, fence: Fence, id: &str) -> [Command; 7] {
    let rows = &cluster.rows;
    let owner = || Some(org(id));
    let read = "rows in memory are read";
    let access = AccessRecord {
        organization: query::organization(rows, &org(id))
            .expect(read)
            .map(|found| (found.org_id, found.created_at)),
        actor: make::actor("reader"),
        action: AuditAction::ReadJournal,
        target: format!("journal/{id}"),
        count: 3,
        details: vec![AuditDetail::new("first_at", 5)],
    };
    let head = query::audit_head(rows, owner().as_ref()).expect(read);
    let checkpoint = Checkpoint { head, signed_at: 5, public_key: key(9), signature: "ab".into() };
    let sink_type = SinkKind::File { name: "copy".into() };
    let settings =
        Some(ForwardingSettings { sink_type, checkpoints_only: true, all_chains: false });
    let revision =
        query::forwarding(rows, owner().as_ref()).expect(read).map_or(0, |found| found.revision);
    let index = query::jobs(rows, owner().as_ref()).expect(read).last().map_or(0, |job| job.index);
    let progress = JobProgress {
        state: JobState::Done,
        done: 2,
        failed: 0,
        message: Some("intact".into()),
        comparison: None,
    };
    [
        Command::RecordAccesses(RecordAccesses { accesses: vec![access] }),
        Command::SignAudit(SignAudit {
            org_id: owner(),
            checkpoint,
            new_key: Some(make::sealed(1)),
        }),
        Command::SetForwarding(SetForwarding {
            org_id: owner(),
            expected_revision: None,
            settings,
            credentials: Some(make::sealed(1)),
        }),
        Command::ReportForwarding(ReportForwarding {
            fence,
            org_id: owner(),
            revision,
            reached: Some((owner(), 2)),
            failure: None,
        }),
        Command::StartJob(StartJob::Verify(owner())),
        Command::CancelJob(CancelJob { org_id: owner(), index }),
        Command::ReportJob(ReportJob { fence, org_id: owner(), index, progress }),
    ]
}

fn of_acme(cluster: &Cluster) -> [Command; 7] {
    commands(cluster, cluster.fence(), "acme")
}

fn newest(cluster: &Cluster, chain: Option<&str>) -> AuditEntry {
    query::audit_entries(&cluster.rows, chain.map(org).as_ref(), None, 1)
        .expect("rows are read")
        .remove(0)
}

#[test]
fn nothing_new_is_written_before_version_7_and_the_chain_continues_after_it() {
    let mut cluster = Cluster::with_acme_at(IDENTITY_FROM - 1);
    cluster.done(enroll::set_policy("acme", "alpha", EnrollmentPolicy::Strict));
    assert_eq!(newest(&cluster, Some("acme")).details, None);
    assert!(cluster.rows.of(Space::AuditMark).is_empty());
    assert!(of_acme(&cluster).iter().all(|command| command.minimum_version() == IDENTITY_FROM));
    cluster.done(Command::RaiseVersion(RaiseVersion {
        fence: cluster.fence(),
        version: IDENTITY_FROM,
    }));
    cluster.done(enroll::set_policy("acme", "alpha", EnrollmentPolicy::Open));
    let change = AuditDetail {
        before: Some("strict".into()),
        ..AuditDetail::new("enrollment_policy", "open")
    };
    assert_eq!(newest(&cluster, Some("acme")).details, Some(vec![change]));
    assert!(matches!(
        query::verify_audit(&cluster.rows, Some(&org("acme"))),
        Ok(query::AuditVerdict::Intact(_))
    ));
}

#[test]
fn a_delegates_device_names_the_person_who_admitted_the_delegate() {
    let mut cluster = Cluster::with_acme();
    let delegate = SignedCertificate { permissions: permission::ALL, ..enroll::signed("depot", 1) };
    let issue = enroll::issue("acme", "alpha", delegate, Entitlement::Operator);
    cluster.send_envelope(&Envelope::new(make::actor("officer"), issue));
    let device = SignedCertificate { issuer: key(1), ..enroll::signed("drone", 2) };
    cluster.done(enroll::issue("acme", "alpha", device, Entitlement::Delegate));
    assert_eq!(newest(&cluster, Some("acme")).detail("admitted_by"), Some("officer"));
}

#[test]
fn a_new_organization_inherits_neither_late_reads_nor_forwarding_nor_jobs() {
    let mut cluster = Cluster::with_acme();
    let [late_read, _, forward, _, start, ..] = of_acme(&cluster);
    cluster.done(forward);
    cluster.done(start);
    cluster.done(Command::DeleteOrganization(DeleteOrganization {
        org_id: org("acme"),
        expected_revision: None,
    }));
    cluster.now += 1;
    cluster.done(make::create_organization("acme"));
    cluster.done(late_read);
    assert_eq!(newest(&cluster, None).action, AuditAction::ReadJournal);
    assert_eq!(
        query::creation_entry(&cluster.rows, &org("acme")).unwrap(),
        Some(newest(&cluster, Some("acme")))
    );
    for space in [Space::AuditMark, Space::Forwarding, Space::ForwardingCredentials, Space::Job] {
        assert!(cluster.rows.of(space).is_empty(), "{space:?}");
    }
}

#[test]
fn checkpoint_signing_key_is_never_replaced() {
    let mut cluster = Cluster::with_acme();
    let [_, sign, ..] = of_acme(&cluster);
    cluster.done(sign.clone());
    assert_eq!(cluster.rejected(sign), "already_exists");
}

#[test]
fn canceled_job_stays_canceled_and_old_jobs_are_evicted() {
    let mut cluster = Cluster::with_acme();
    for _ in 0..=JOBS_KEPT {
        cluster.done(Command::StartJob(StartJob::Verify(Some(org("acme")))));
        let [.., start, cancel, late_report] = of_acme(&cluster);
        assert_eq!(cluster.rejected(start), "already_exists");
        cluster.done(cancel);
        cluster.done(late_report);
    }
    let jobs = query::jobs(&cluster.rows, Some(&org("acme"))).unwrap();
    assert_eq!(
        jobs.iter().map(|job| job.progress.state).collect::<Vec<_>>(),
        [JobState::Cancelled; JOBS_KEPT]
    );
}
