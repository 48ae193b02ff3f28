//! How a node reports its mode, and what it does if the module is broken.

use serde_json::Value;

use super::run;
use crate::support::cluster::Cluster;
use crate::support::{self, cli};

const IS_FIPS: bool = cfg!(feature = "fips");

#[test]
fn the_version_the_status_and_the_metrics_show_the_mode() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let suffix = if IS_FIPS { "+fips" } else { "" };
        let build = format!("{}{suffix}", env!("CARGO_PKG_VERSION"));
        let printed = cli::run(&["--version"]).stdout;
        let expected = if IS_FIPS { " (AWS-LC FIPS 4." } else { "\n" };
        assert!(printed.starts_with(&format!("peat-gateway {build}{expected}")), "{printed}");

        let cluster = Cluster::start_relaxed(2).await;
        let status = cluster.api(0).read("/cluster").await;
        let builds = status["nodes"].as_array().unwrap().iter().map(|node| &node["build_version"]);
        assert_eq!(Vec::from_iter(builds), [&Value::from(build); 2]);
        let metrics = cluster.api(0).get("/metrics").await.unwrap().body;
        assert!(metrics.contains(&format!("\npeat_fips_mode {}\n", u8::from(IS_FIPS))));

        let required = run(&cluster, "cluster settings --require-fips true");
        if IS_FIPS {
            assert_eq!(required.json()["require_fips"], true);
        } else {
            let rejection = required.failed(4);
            assert!(rejection.contains("node-2 runs the standard build"), "{rejection}");
        }
    });
}

#[cfg(feature = "fips")]
#[test]
fn a_node_with_a_modified_module_does_not_start() {
    // SHA-256's first four round constants, which the module's assembly keeps in its code, like every other library's.
    let constants = [0x428a_2f98_u32, 0x7137_4491, 0xb5c0_fbcf, 0xe9b5_dba5];
    let constants = constants.map(u32::to_le_bytes).concat();
    let _exclusive = support::exclusive();
    let mut cluster = Cluster::prepare(1);
    let modified = cluster.directory().join("peat-gateway");
    let mut bytes = std::fs::read(support::cluster::BINARY).unwrap();
    let windows = bytes.windows(constants.len()).enumerate();
    let found = Vec::from_iter(windows.filter(|(_, one)| *one == constants).map(|(at, _)| at));
    for at in found {
        bytes[at] ^= 1;
    }
    std::fs::copy(support::cluster::BINARY, &modified).unwrap();
    std::fs::write(&modified, bytes).unwrap();

    let node = &mut cluster.nodes[0];
    node.binary = modified;
    node.start();
    let status = support::runtime().block_on(node.wait_exit(std::time::Duration::from_secs(60)));
    let log = node.log_tail();
    assert!(!status.success() && log.contains("FIPS"), "{status}: {log}");
    assert!(!node.data.exists(), "it has created its data directory");
}
