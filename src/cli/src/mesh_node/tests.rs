//! Tests of the node as a whole.

use std::net::IpAddr;
use std::sync::Arc;

use clap::Parser as _;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use peat_gateway_mesh::admission::Enroll;
use peat_gateway_mesh::bundle::CertificateBundle;
use peat_gateway_mesh::certificate::{Permissions, Tier};
use peat_gateway_mesh::endpoint::MeshEndpoint;
use peat_gateway_mesh::enrollment::{
    Decision, EnrollmentError, EnrollmentRequest, EnrollmentResponse, ExplainedResponse,
};
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::identity::endpoint_secret;
use peat_gateway_mesh::policy::Policy;
use tokio::time::{sleep, timeout};
use zeroize::Zeroizing;

use super::*;

#[tokio::test]
async fn node_alternates_between_offline_and_online() {
    let unit = Duration::from_millis(1);
    let begin = Instant::now();
    let mut absence =
        OfflineSchedule { every: Some(3 * unit), duration: unit, online: true, next: begin };
    absence.due().await;
    assert!(!absence.turn());
    assert!(absence.next >= begin + unit);
    absence.due().await;
    assert!(absence.turn());
    assert!(absence.next >= begin + 4 * unit);
}

/// An enrollment service that certifies every device.
#[derive(Debug)]
struct Authority(Genesis);

impl Enroll for Authority {
    fn enroll(
        &self,
        request: EnrollmentRequest,
        _from: Option<SocketAddr>,
    ) -> BoxFuture<'_, ExplainedResponse> {
        let key = request.subject_key();
        let node_id = &request.application().node_id;
        let certificate =
            self.0.issue_certificate(key, node_id, Tier::Edge, Permissions::STANDARD, 1, 0);
        let decision = Decision::Approved {
            certificate: Box::new(certificate.unwrap()),
            formation_secret: Some(self.0.formation_secret()),
        };
        async { EnrollmentResponse { decision, timestamp_ms: 1 }.into() }.boxed()
    }

    fn refused(&self, why: &EnrollmentError, _from: Option<SocketAddr>) {
        panic!("{why}");
    }
}

#[derive(clap::Parser)]
struct Line {
    #[command(flatten)]
    arguments: Arguments,
}

#[tokio::test]
async fn enrolled_node_is_admitted_by_a_peer_that_requires_certificates() {
    let genesis = || Genesis::create("acme", Policy::Open, 1, Zeroizing::new([7; 32])).unwrap();
    let secret = genesis().formation_secret();
    let loopback = IpAddr::from([127, 0, 0, 1]);
    let gateway = endpoint_secret(secret.as_slice(), "gateway");
    let gateway = MeshEndpoint::bind(gateway, (loopback, 0).into()).await.unwrap();
    let key = FormationKey::from_secret("field", &secret).unwrap();
    let mut admitting = gateway.acceptor(key).with_enrollment(Arc::new(Authority(genesis())));
    let serving = tokio::spawn(async move { while admitting.accept().await.is_some() {} });

    let root = tempfile::tempdir().unwrap();
    let state = root.path().to_str().unwrap();
    let mesh = genesis().mesh_id();
    let enroll = format!("{}@{}", gateway.id(), gateway.local_addrs()[0]);
    let line = ["mesh-node", "--name", "unit-1", "--enroll", &enroll, "--mesh", &mesh];
    let line = line.into_iter().chain(["--formation", "field", "--state", state]);
    let Line { arguments } = Line::parse_from(line);
    let joining = arguments.membership.member(arguments.applicant(false));
    let member = joining.await.unwrap();
    let mut config = arguments.node_config(&member).unwrap();

    let mut bundle = CertificateBundle::new([genesis().authority_public_key()]);
    bundle.add(member.certified.unwrap().certificate, 1).unwrap();
    let mut strict = NodeConfig::new("strict", "field", secret);
    strict.certified = Some(Arc::new(bundle));
    let strict = MeshNode::start(strict).await.unwrap();
    config.peers = vec![strict.address()];
    let node = MeshNode::start(config).await.unwrap();
    let let_in = async {
        while strict.connected_peers() != [node.id()] {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(30), let_in).await.expect("the node is admitted");
    serving.abort();
}

#[test]
fn peers_are_named_by_id_or_by_name() {
    let secret = [7; 32];
    let by_name = peer_address("unit-1@127.0.0.1:9", &secret).unwrap();
    let by_id = peer_address(&format!("{}@127.0.0.1:9", by_name.id), &secret).unwrap();
    assert_eq!(by_name, by_id);
    for wrong in ["127.0.0.1:9", "@127.0.0.1:9", "unit-1@nowhere"] {
        assert_eq!(peer_address(wrong, &secret).unwrap_err().exit(), Exit::Usage, "{wrong}");
    }
}
