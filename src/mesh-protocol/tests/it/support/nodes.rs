//! Helpers for simulated devices, alone and in pairs.

use std::collections::BTreeMap;

use peat_gateway_mesh::node::{Change, DocumentState, MeshNode, NodeConfig, NodeHandle};
use serde_json::Value;
use zeroize::Zeroizing;

use super::wait::until;

/// The formation of all devices in the tests.
pub const FORMATION: &str = "acme.alpha";
/// The formation secret that the tests' devices share.
pub const SECRET: [u8; 32] = [7; 32];

pub fn config(name: &str) -> NodeConfig {
    NodeConfig::new(name, FORMATION, Zeroizing::new(SECRET))
}

/// Starts a listening device, and a second device that dials the first.
pub async fn pair(change: impl Fn(&mut NodeConfig)) -> (MeshNode, MeshNode) {
    let mut first = config("node-a");
    change(&mut first);
    let first = MeshNode::start(first).await.unwrap();
    let mut second = config("node-b");
    second.peers = vec![first.address()];
    change(&mut second);
    (first, MeshNode::start(second).await.unwrap())
}

pub fn put(node: &NodeHandle, key: &str, fields: Value) {
    let Value::Object(fields) = fields else { panic!("fields are an object") };
    node.write(&Change::Put { key: key.to_owned(), fields }).unwrap();
}

pub async fn linked(first: &NodeHandle, second: &NodeHandle) {
    let probe = async || (first.connected_peers().len(), second.connected_peers().len());
    until("linking", probe, |peers| *peers == (1, 1)).await;
}

/// Waits until both devices have the same documents and tombstones; returns the documents.
pub async fn converged(first: &NodeHandle, second: &NodeHandle) -> BTreeMap<String, DocumentState> {
    let probe = async || {
        let ours = first.documents();
        let theirs = second.documents();
        let keys = |node: &NodeHandle| -> Vec<String> {
            node.tombstones().iter().map(|tombstone| tombstone.document_key()).collect()
        };
        let different: Vec<String> = ours
            .iter()
            .filter(|(key, state)| theirs.get(*key) != Some(*state))
            .map(|(key, _)| key.clone())
            .chain(theirs.keys().filter(|key| !ours.contains_key(*key)).cloned())
            .collect();
        (different, keys(first) == keys(second), first.status(), second.status())
    };
    until("convergence", probe, |seen| seen.0.is_empty() && seen.1).await;
    first.documents()
}
