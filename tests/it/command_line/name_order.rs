//! Tables sort names naturally.

use super::tree::{Spelling, leaves};
use super::{TIMEOUT, run_at};
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;
use crate::support::webhook::Receiver;
use crate::support::{self, wait_for};

/// The names of the commands that print a row for each record.
const LISTING: [&str; 7] =
    ["bindings", "completeness", "count", "list", "query", "revocations", "status"];

#[test]
fn every_table_of_names_has_2_before_10() {
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let fleet = DeviceFleet::start(&cluster.any(), 1, 0, 1).await;
        let receiver = Receiver::start().await;
        let run = |line: &str| run_at(&cluster, 0, line);
        // The order of creation, of generated IDs and of bytes are all the wrong one.
        for name in ["n-10", "n-2"] {
            fleet.put(&format!("{name}:1"), 1);
            run(&format!("org create {name}")).failed(0);
            for line in [
                "formation create NAME",
                "sink create --name NAME --file NAME",
                "token create field --label NAME",
                "api-token create NAME --role org-viewer",
                &format!("notifier set NAME --webhook {}", receiver.url),
                "idp create NAME --enabled false --issuer-url https://NAME.invalid --client-id peat",
                "role grant org-viewer NAME --group --provider acme:n-10",
            ] {
                run(&format!("{} --org acme", line.replace("NAME", name))).failed(0);
            }
        }
        wait_for("both documents", TIMEOUT, || {
            let listed = run("document list field --org acme").stdout;
            let has_both = listed.contains("n-10") && listed.contains("n-2");
            std::future::ready(if has_both { Ok(()) } else { Err(listed) })
        })
        .await;
        run("certificate certify field n-10 n-2 --org acme").failed(0);

        let mut lines = Vec::from_iter(
            ["org list", "certificate list", "formation completeness", "document query field --org acme"]
                .map(str::to_owned),
        );
        for leaf in leaves().iter().filter(|leaf| LISTING.contains(&leaf.name())) {
            // The audit log is in the order of time.
            if !leaf.path.starts_with("audit ") {
                let line = leaf.line("acme", "field", Spelling::Option);
                let selection = line.iter().take(leaf.path.split(' ').count() + 2);
                lines.push(Vec::from_iter(selection.map(String::as_str)).join(" "));
            }
        }
        let mut sorted = Vec::new();
        for line in lines {
            let table = run(&line).stdout;
            let rows = Vec::from_iter(table.lines());
            let second = rows.iter().position(|row| row.contains("n-2"));
            let tenth = rows.iter().position(|row| row.contains("n-10") && !row.contains("n-2"));
            if let Some((second, tenth)) = second.zip(tenth) {
                assert!(second < tenth, "{line}:\n{table}");
                sorted.push(line);
            }
        }
        assert!(sorted.len() >= 16, "only these show both names: {sorted:#?}");
    });
}

#[test]
fn nodes_are_listed_by_name() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let names = ["n-1", "n-2", "n-10"];
        let mut cluster = Cluster::prepare(names.len());
        cluster.relax_timeouts();
        for (node, name) in cluster.nodes.iter_mut().zip(names) {
            node.set("PEAT_NODE_NAME", name);
        }
        cluster.start_all();
        cluster.wait_ready().await;
        for line in ["cluster status", "keys status"] {
            let table = run_at(&cluster, 0, line).stdout;
            let second_words = table.lines().filter_map(|row| row.split_whitespace().nth(1));
            let listed = second_words.filter(|word| names.contains(word));
            assert_eq!(Vec::from_iter(listed), names, "{table}");
        }
    });
}
