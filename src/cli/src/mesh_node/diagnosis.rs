//! Explains why the node has no link to a peer that it dials.

use std::collections::BTreeMap;
use std::path::Path;

use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_mesh::node::{LinkFailure, NodeHandle};

/// What to check if a peer doesn't respond.
pub(super) const UNREACHABLE_ADVICE: &str = "check that it is running, that its formation is active, and that UDP \
     traffic to that address isn't blocked";

/// Reports the failures of the node's outgoing links.
pub(super) struct Diagnosis {
    peers: Vec<PeerAddress>,
    /// What to do if a peer demands a certificate.
    certificate_advice: String,
    logged: BTreeMap<EndpointId, LinkFailure>,
}

impl Diagnosis {
    /// `enrolled` is the state directory of a node that has a certificate.
    pub(super) fn new(peers: Vec<PeerAddress>, enrolled: Option<&Path>) -> Self {
        let certificate_advice = match enrolled {
            Some(state) => format!(
                "this node's certificate has expired or was revoked. An expired one is renewed, which may take an \
                 operator's approval. After a revocation, move {} away to enroll with a new key; the documents stay",
                state.join("device.key").display()
            ),
            None => "this node has none; enroll it with `--join`, using the output of `token create --join`".into(),
        };
        Self { peers, certificate_advice, logged: BTreeMap::new() }
    }

    /// Returns the failures that the last check found.
    pub(super) fn failures(&self) -> impl Iterator<Item = &LinkFailure> {
        self.logged.values()
    }

    /// Returns the reason for each missing link, and logs each new reason with its remedy.
    pub(super) fn check(&mut self, node: &NodeHandle) -> Vec<String> {
        let connected = node.connected_peers();
        let mut reasons = Vec::new();
        self.logged.retain(|id, _| !connected.contains(id));
        for peer in self.peers.iter().filter(|peer| !connected.contains(&peer.id)) {
            let Some(failure) = node.link_failure(&peer.id) else {
                self.logged.remove(&peer.id);
                continue;
            };
            let (what, advice) = match &failure {
                LinkFailure::Unreachable => ("doesn't respond", UNREACHABLE_ADVICE),
                LinkFailure::CertificateRequired => {
                    ("requires a valid certificate", self.certificate_advice.as_str())
                }
                LinkFailure::NotAMember => (
                    "has a different app ID or formation secret",
                    "check that the address and the credentials belong to the same formation, and whether its \
                     secret was rotated",
                ),
                other => ("failed to connect", describe(other)),
            };
            let addresses: Vec<_> = peer.sockets.iter().map(ToString::to_string).collect();
            let reason = format!("{} {what}", addresses.join(","));
            if self.logged.get(&peer.id) != Some(&failure) {
                tracing::warn!("not connected, retrying: {reason}: {advice}");
            }
            self.logged.insert(peer.id, failure);
            reasons.push(reason);
        }
        reasons
    }
}

fn describe(failure: &LinkFailure) -> &str {
    match failure {
        LinkFailure::Other(error) => error,
        _ => "set PEAT_LOG=debug for details",
    }
}
