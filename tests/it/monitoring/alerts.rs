//! The chart's alerts and the server's list of problems cover the same conditions.

use std::collections::BTreeSet;

use peat_gateway_control::Operation;
use peat_gateway_host::problems::ProblemKind;

use crate::support::root;

/// What only Prometheus can see: its own scrapes, a cluster that can't respond, and trends over time.
const WITHOUT_PROBLEM: [&str; 7] = [
    "ScrapeFailing",
    "NodeScrapeFailing",
    "ScrapeTokenExpiring",
    "ScrapeTokenExpiringSoon",
    "NoLeader",
    "FrequentElections",
    "SinkBehind",
];

#[test]
fn every_problem_has_an_alert_and_every_alert_a_problem() {
    let rules =
        std::fs::read_to_string(root().join("chart/peat-gateway/files/alerts.yaml")).unwrap();
    let alerts = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: PeatGateway"));
    let named = ProblemKind::ALL.iter().copied().flat_map(|kind| kind.guide.alerts.iter().copied());
    assert_eq!(
        alerts.collect::<BTreeSet<_>>(),
        named.chain(WITHOUT_PROBLEM).chain(["Problem"]).collect(),
        "name each alert in its row of src/host/src/problems/kind.rs"
    );
    let others = BTreeSet::from_iter(
        ProblemKind::ALL
            .iter()
            .copied()
            .filter(|kind| kind.guide.alerts.is_empty())
            .map(|kind| kind.name),
    );
    let selector = format!("peat_problems{{kind=~\"{}\"}}", Vec::from_iter(others).join("|"));
    assert!(rules.contains(&selector), "PeatGatewayProblem must select {selector}");
    for kind in ProblemKind::ALL.iter().copied() {
        assert!(
            Operation::ALL.iter().any(|one| one.permission() == kind.guide.permission),
            "{kind:?}"
        );
    }
}
