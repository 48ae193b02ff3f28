//! Retention of the audit log: the rest of a chain stays verifiable, and nothing is removed before it is forwarded.

use peat_gateway_state::command::*;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::{self, AuditVerdict};
use peat_gateway_state::record::AuditEntry;
use peat_gateway_state::{Command, Space, codec, keys};

use crate::evidence;
use crate::support::Cluster;
use crate::support::make::{self, org};

fn retain(max_age_ms: u64) -> Command {
    Command::SetAuditRetention(SetAuditRetention::new(Some(org("acme")), Some(max_age_ms)))
}

/// Lets time pass and trims. Returns the number of the last removed entry.
fn trim_after(cluster: &mut Cluster, ms: u64) -> u64 {
    cluster.now += ms;
    cluster.done(Command::TrimAudit(TrimAudit::new(cluster.fence(), Some(org("acme")))));
    query::audit_floor(&cluster.rows, Some(&org("acme"))).expect("rows in memory are read").number
}

fn verdict(cluster: &Cluster) -> AuditVerdict {
    query::verify_audit(&cluster.rows, Some(&org("acme"))).expect("rows in memory are read")
}

#[test]
fn old_entries_go_and_the_chain_records_where_it_continues() {
    let mut cluster = Cluster::with_acme();
    assert_eq!(trim_after(&mut cluster, 1 << 40), 0, "retention is opt-in");
    assert_eq!(cluster.rejected(retain(AUDIT_AGE_MS_MIN - 1)), code::INVALID_SETTINGS);
    cluster.done(retain(60_000));
    assert_eq!(trim_after(&mut cluster, 59_000), 3);
    assert!(matches!(verdict(&cluster), AuditVerdict::Intact(head) if head.number == 6));
    let entry = |number| query::audit_entry(&cluster.rows, Some(&org("acme")), number).unwrap();
    assert_eq!(entry(3), None);
    assert!(format!("{:?}", entry(6)).contains(&entry(4).unwrap().previous.to_string()));

    // Removing one more entry behind the gateway's back doesn't pass as retention.
    cluster.rows.remove(&(Space::Audit, keys::audit(Some(&org("acme")), 4)));
    assert!(matches!(verdict(&cluster), AuditVerdict::Broken { number: 4, .. }));
}

#[test]
fn entries_stay_until_they_are_forwarded() {
    let mut cluster = Cluster::with_acme();
    cluster.done(retain(60_000));
    cluster.done(evidence::commands(&cluster, cluster.fence(), "acme")[2].clone());
    assert_eq!(trim_after(&mut cluster, 100_000), 0);
    cluster.done(evidence::commands(&cluster, cluster.fence(), "acme")[3].clone());
    assert_eq!(trim_after(&mut cluster, 100_000), 2);
}

#[test]
fn altered_entry_is_kept_as_evidence() {
    let mut cluster = Cluster::with_acme();
    cluster.done(retain(60_000));
    let row = cluster.rows.get_mut(&(Space::Audit, keys::audit(Some(&org("acme")), 3))).unwrap();
    *row =
        codec::encode(&AuditEntry { target: "other".into(), ..codec::decode_exact(row).unwrap() });
    cluster.done(make::rename_organization("acme", "Acme"));
    assert_eq!(trim_after(&mut cluster, 100_000), 2);
    assert!(matches!(verdict(&cluster), AuditVerdict::Broken { number: 3, .. }));
}

#[test]
fn chain_of_a_deleted_organization_is_trimmed_but_a_successor_inherits_no_retention() {
    for is_set_before in [true, false] {
        let mut cluster = Cluster::with_acme();
        let mut commands = [retain(60_000), make::delete_organization("acme")];
        commands.rotate_left(usize::from(!is_set_before));
        commands.into_iter().for_each(|command| drop(cluster.done(command)));
        assert!(trim_after(&mut cluster, 100_000) >= 4);
        assert!(matches!(verdict(&cluster), AuditVerdict::Intact(_)));
        cluster.done(make::create_organization("acme"));
        assert_eq!(query::audit_retention(&cluster.rows, Some(&org("acme"))).unwrap(), None);
    }
}
