//! Search, filters, sorting and totals in listings, and the reports behind the overview page.

use serde_json::{Value, json};

use super::devices::pages;
use super::{Fixture, TIMEOUT, column};
use crate::support::deliveries::text;
use crate::support::wait_for;

/// Returns the total of a listing, as acme's administrator sees it.
async fn total(fixture: &Fixture, path: &str) -> String {
    let response = fixture.request_as(&fixture.tenant, &format!("GET {path}"), None).await;
    response.header("x-peat-total").unwrap_or_else(|| panic!("{path}: {}", response.body)).into()
}

pub(super) async fn listings_are_searched_filtered_sorted_and_counted(fixture: &Fixture) {
    for (query, names) in [
        ("sort=-node_id", &["drone-70", "drone-9", "drone-7"][..]),
        ("q=+NE-7+", &["drone-7", "drone-70"]),
        ("q=70+drone", &["drone-70"]),
        // Equal values are ordered by name and then by ID, so that no page repeats or skips a row.
        ("sort=-state&filter=State:Valid,+connected:false", &["drone-70", "drone-9", "drone-7"]),
        ("filter=state:revoked", &[]),
    ] {
        let all = pages(fixture, &format!("/certificates?name=dro&{query}&limit=1")).await;
        assert_eq!(column(&all, "/node_id"), names, "{query}");
    }
    fixture.until("/orgs/acme/formations/field/peers", |peers| peers[0]["connected"] == true).await;
    for (path, count) in [
        ("/certificates?q=drone&limit=1", "2"),
        ("/orgs?total=true", "1"),
        ("/orgs?q=people", "0"),
        ("/formations?limit=1", "2"),
        ("/orgs/acme/formations?filter=enrollment_policy:strict&q=POT", "1"),
        ("/orgs/acme/sinks?q=rder", "1"),
        ("/orgs/acme/formations/depot/tokens?q=par&filter=state:valid", "1"),
        ("/orgs/acme/formations/depot/revocations?total=true", "0"),
        ("/orgs/acme/formations/field/peers?filter=connected:true", "1"),
        ("/orgs/acme/formations/field/documents?q=7/8&order=newest", "1"),
        ("/enrollments?q=tra", "1"),
        ("/access/tokens?q=auditor", "1"),
        ("/access/bindings?total=true", "0"),
        ("/access/sessions?total=true", "0"),
    ] {
        assert_eq!(total(fixture, path).await, count, "{path}");
    }
    let busiest = fixture.any.read("/formations?sort=-connected").await;
    assert_eq!(column(&busiest, "/connected"), [1, 0, 0]);
    for (query, advice) in [
        ("sort=name", "node_id, state"),
        ("filter=state:revokd", "state:valid|expired|revoked"),
        ("sort=node_id&cursor=YQ", "different sort order"),
    ] {
        let problem = fixture.request(&format!("GET /certificates?{query}"), None, 400).await;
        assert!(text(&problem, "detail").contains(advice), "{problem}");
    }
}

pub(super) async fn sinks_are_sorted_by_lag(fixture: &Fixture) {
    let mut sinks = Vec::new();
    // The IDs and names sort in the opposite order, so a constant lag would fail.
    for name in ["sort-backlog", "sort-current"] {
        let body =
            json!({ "name": name, "sink_type": { "File": { "name": name } }, "start": "now" });
        let id = text(&fixture.any.create("/orgs/acme/sinks", &body).await, "sink_id");
        sinks.push(format!("/orgs/acme/sinks/{id}"));
    }
    fixture.any.create(&format!("{}/pause", sinks[0]), &json!({})).await;
    fixture.any.create(&format!("{}/seek", sinks[0]), &json!({ "to": "beginning" })).await;
    for (sort, names) in
        [("-lag", ["sort-backlog", "sort-current"]), ("lag", ["sort-current", "sort-backlog"])]
    {
        let all = pages(fixture, &format!("/orgs/acme/sinks?q=sort-&sort={sort}&limit=1")).await;
        assert_eq!(column(&all, "/name"), names, "{sort}");
    }
    for sink in sinks {
        fixture.request(&format!("DELETE {sink}"), None, 204).await;
    }
}

pub(super) async fn any_node_reports_the_health_of_all_nodes(fixture: &Fixture) {
    let members = fixture.any.read("/cluster/health").await;
    assert_eq!(column(&members, "/health/version"), [env!("CARGO_PKG_VERSION"); 3]);
}

/// Adds up one field of a flow history's intervals.
fn sum(history: &Value, field: &str) -> u64 {
    column(&history["intervals"], field).iter().filter_map(Value::as_u64).sum()
}

pub(super) async fn every_node_records_the_flow(fixture: &Fixture) {
    for node in 0..3 {
        wait_for("recorded changes and deliveries", TIMEOUT, || async {
            let history = fixture.cluster.api(node).get_json("/flow/history").await?;
            let is_recorded = sum(&history, "/changes") > 0 && sum(&history, "/delivered") > 0;
            if is_recorded { Ok(()) } else { Err(history.to_string()) }
        })
        .await;
    }
}

/// Restarts the only node that is left, which has no quorum and so can't record anything new.
pub(super) async fn the_history_of_the_flow_survives_a_restart(fixture: &mut Fixture) {
    let path = "/flow/history?consistency=stale";
    let before = fixture.get(path).await;
    assert!(sum(&before, "/changes") > 0, "{before}");
    let recent = fixture.get(&format!("{path}&range_ms=900000&sink_id=other")).await;
    assert_eq!([&before["step_ms"], &recent["step_ms"]], [300_000, 5000]);
    assert_eq!(sum(&recent, "/delivered"), 0);
    let foreign = fixture.any.read(&format!("{path}&org_id=rival")).await;
    assert_eq!(sum(&foreign, "/changes"), 0);
    fixture.request(&format!("GET {path}&org_id=rival"), None, 404).await;
    fixture.request(&format!("GET {path}&range_ms=86400001"), None, 400).await;

    fixture.cluster.nodes[0].terminate();
    fixture.cluster.nodes[0].wait_exit(TIMEOUT).await;
    fixture.cluster.nodes[0].start();
    let api = fixture.cluster.api(0);
    wait_for("the saved history", TIMEOUT, || async {
        let after = api.get_json(path).await?;
        let is_kept = sum(&after, "/changes") >= sum(&before, "/changes");
        if is_kept { Ok(()) } else { Err(after.to_string()) }
    })
    .await;
}
