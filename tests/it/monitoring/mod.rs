//! The metrics reference, and the metrics that real nodes export.

mod alerts;
#[cfg(all(feature = "nats", feature = "oidc", feature = "vault", feature = "webhook"))]
mod scrapes;

use std::collections::BTreeSet;
use std::fs;

use peat_gateway_host::metrics::{Definition, ORG, catalog};

use crate::house::files;
use crate::support::root;

const INTRODUCTION: &str = "# Metrics

Every node serves these metrics at `GET /metrics`. [Monitoring](../operations/monitoring.md) shows how to scrape them,
and describes the alerts. This page is generated from `src/host/src/metrics/catalog`.

- Metrics with the label `org` are exported only to a token with the permission `metrics:read`, such as one with the
  role `monitor`. The label is empty for resources of the platform. All other metrics need no token.
- The label `sink` is a sink's ID, which never changes. `peat_sink_info`
  [adds its name](../operations/monitoring.md#sink-names) to a query.
- Counters restart at 0 with the process. Those of a sink also restart when the leader or the sink's settings change.
";

fn definitions() -> Vec<Definition> {
    catalog::sections().into_iter().flat_map(|(_, metrics)| metrics).copied().collect()
}

fn type_name(metric: &Definition) -> String {
    format!("{:?}", metric.kind).to_lowercase()
}

#[test]
fn the_reference_is_current() {
    let mut page = INTRODUCTION.to_owned();
    for (title, metrics) in catalog::sections() {
        page += &format!(
            "\n## {title}\n\n| Name | Type | Labels | Nodes | Description |\n|---|---|---|---|---|\n"
        );
        for metric @ Definition { name, reported_by, help, .. } in metrics {
            let labels: Vec<_> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
            let kind = type_name(metric);
            let labels = labels.join(", ");
            page += &format!("| `{name}` | {kind} | {labels} | {reported_by} | {help} |\n");
        }
    }
    let path = root().join("docs/reference/metrics.md");
    if std::env::var_os("UPDATE").is_some() {
        fs::write(&path, &page).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap() == page,
        "metrics.md is outdated; run this test with UPDATE=1"
    );
}

#[test]
fn every_metric_is_created_from_the_catalog() {
    let constructors = ["Opts::new(", "opts!(", "Desc::new(", "Gauge::new(", "Counter::new("];
    let mut product = String::new();
    for path in files(&root().join("src"), "rs") {
        if path.starts_with(root().join("src/host/src/metrics")) {
            continue;
        }
        let source = fs::read_to_string(&path).unwrap();
        let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let found =
            constructors.iter().find(|call| code.contains("prometheus") && code.contains(**call));
        assert_eq!(found, None, "{}: define the metric in src/host/src/metrics", path.display());
        product += code;
    }
    let used: BTreeSet<_> = product
        .split("catalog::")
        .filter_map(|rest| {
            rest.split(|next: char| !next.is_ascii_uppercase() && next != '_').next()
        })
        .collect();
    let mut defined = 0;
    for path in files(&root().join("src/host/src/metrics/catalog"), "rs") {
        let source = fs::read_to_string(path).unwrap();
        for kind in [" = GAUGE ", " = COUNTER ", " = HISTOGRAM "] {
            for (constant, _) in source.lines().filter_map(|line| line.trim().split_once(kind)) {
                assert!(used.contains(constant), "{constant} is documented but never exported");
                defined += 1;
            }
        }
    }
    let names: BTreeSet<_> = definitions().iter().map(|metric| metric.name).collect();
    assert_eq!(names.len(), defined, "a name is defined twice, or is in no section");
}

#[test]
fn labels_that_identify_a_tenant_require_a_token() {
    for metric in definitions() {
        let identifies =
            ["sink", "formation", "idp", "name"].iter().any(|label| metric.labels.contains(label));
        assert!(!identifies || metric.labels.contains(&ORG), "{} is public", metric.name);
    }
}
