//! The device's time is judged once, when its event is journaled.

use peat_gateway_state::command::*;
use peat_gateway_state::query;
use peat_gateway_state::record::*;

use crate::support::Cluster;
use crate::support::make::{self, app, doc, org};

fn reporting(name: &str, unix_ms: Option<u64>) -> NewEvent {
    let reported_time = Some(ReportedTime { field: "timestamp".into(), unix_ms });
    NewEvent { reported_time, ..make::change(name, &[]) }
}

fn append(cluster: &Cluster, events: Vec<NewEvent>) -> Command {
    make::append(cluster.fence(), "acme", vec![make::batch("alpha", "tracks:1", events)])
}

fn head(cluster: &Cluster) -> Document {
    query::document(&cluster.rows, &org("acme"), &app("alpha"), &doc("tracks:1"))
        .expect("the rows are readable")
        .expect("the document exists")
}

#[test]
fn a_time_is_plausible_from_2020_until_a_minute_after_its_arrival() {
    let arrival = 1_900_000_000_000;
    for (unix_ms, expected) in [
        (None, ClockReading::Missing),
        (Some(0), ClockReading::Implausible),
        (Some(DEVICE_TIME_MIN - 1), ClockReading::Implausible),
        (Some(DEVICE_TIME_MIN), ClockReading::Plausible(DEVICE_TIME_MIN)),
        (Some(arrival + 60_000), ClockReading::Plausible(arrival + 60_000)),
        (Some(arrival + 60_001), ClockReading::Ahead(60_001)),
        (Some(u64::MAX), ClockReading::Ahead(u64::MAX - arrival)),
    ] {
        let reported = ReportedTime { field: "timestamp".into(), unix_ms };
        assert_eq!(reported.judge(arrival).reading, expected);
    }
}

#[test]
fn only_a_clock_that_goes_back_is_disorder_and_an_erasure_forgets_the_times() {
    let mut cluster = Cluster::with_acme();
    let start = DEVICE_TIME_MIN;
    cluster.now = start + 3_600_000;
    let backlog = vec![reporting("1", Some(start + 10)), reporting("2", Some(start + 50))];
    cluster.done(append(&cluster, backlog));
    assert_eq!(head(&cluster).time_order, Some(TimeOrder { latest: start + 50, disorder_ms: 0 }));

    // A duplicate changes nothing, whatever it reports.
    let later = vec![reporting("3", Some(start + 20)), reporting("1", Some(start))];
    cluster.done(append(&cluster, later));
    assert_eq!(head(&cluster).time_order, Some(TimeOrder { latest: start + 50, disorder_ms: 30 }));
    assert_eq!(head(&cluster).clock_reading(), Some(ClockReading::Plausible(start + 20)));

    cluster.done(append(&cluster, vec![make::deletion("gone", DeletionReason::Erased)]));
    assert_eq!((head(&cluster).device_time, head(&cluster).time_order), (None, None));
}

#[test]
fn an_existing_formation_has_no_time_field_and_a_new_one_has_peats_beneath_any_policy() {
    let fields = |cluster: &Cluster, key| {
        let policies = query::collection_policies(&cluster.rows, &org("acme"), &app("alpha"));
        policies.unwrap().time_fields(&doc(key)).join(",")
    };
    let set = |policies| {
        Command::SetPolicies(SetPolicies::new((org("acme"), app("alpha")), None, policies))
    };
    let mut named = make::policy("fixes");
    named.time_field = Some("gps.time".into());

    let mut old = Cluster::with_acme_at(11);
    let device_time = Some(true);
    for command in [
        set(vec![named.clone()]),
        append(&old, vec![reporting("1", None)]),
        Command::CreateSink(CreateSink { device_time, ..make::new_sink("acme", "S2") }),
        Command::UpdateSink(UpdateSink { device_time, ..make::sink_change("acme", "S1") }),
    ] {
        assert_eq!(old.rejected(command), "version_not_enabled");
    }
    assert_eq!(fields(&old, "tracks:1"), "");

    let mut new = Cluster::with_acme();
    new.done(set(vec![named, make::policy("*")]));
    assert_eq!(fields(&new, "fixes:1"), "gps.time");
    assert_eq!(fields(&new, "tracks:1"), "last_update,last_seen,timestamp,last_heartbeat");
    assert_eq!(fields(&new, "own:1"), "timestamp,last_update,last_heartbeat,last_seen");
}
