//! Setting up a replacement: with a replica of the key, from a genesis file, and under a supervisor that sends SIGHUP.

use std::fs;
use std::io::Write as _;
use std::process::Command;

use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::policy::Policy;
use zeroize::Zeroizing;

use super::{Site, run};
use crate::support::cli::text;
use crate::support::cluster::{Cluster, KEK};

#[test]
fn a_formation_keeps_the_strict_policy_of_its_genesis() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let genesis =
            Genesis::create("guarded", Policy::Strict, 5, Zeroizing::new([7; 32])).unwrap();
        fs::write(site.operator.folder.join("genesis"), genesis.encode()).unwrap();
        assert_eq!(
            site.json("formation create guarded --genesis-file genesis")["enrollment_policy"],
            "Strict"
        );
    });
}

#[test]
fn sighup_does_not_end_a_node_that_is_starting() {
    run(async || {
        let mut cluster = Cluster::prepare(1);
        let pipe = cluster.directory().join("key");
        assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        cluster.nodes[0].unset("PEAT_KEK");
        cluster.set("PEAT_KEK_FILE", text(&pipe));
        cluster.start_all();
        // Opening the pipe blocks until the node reads its configuration.
        let mut key = fs::File::options().write(true).open(&pipe).unwrap();
        cluster.nodes[0].send_sighup();
        key.write_all(KEK.as_bytes()).unwrap();
        drop(key);
        cluster.wait_ready().await;
    });
}
