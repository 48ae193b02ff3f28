//! Enrollment over real QUIC on loopback: every device gets its response, and none blocks another.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::support::vectors::{bytes, list, vector_file};
use crate::support::wait::until;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use iroh::endpoint::{Connection, RecvStream, SendStream, presets};
use iroh::{Endpoint, EndpointAddr, RelayMode, SecretKey, TransportAddr};
use peat_gateway_crypto::ed25519::KeyPair;
use peat_gateway_mesh::admission::{CLOSE_TIMEOUT, Enroll, NoResponse, REQUEST_TIMEOUT};
use peat_gateway_mesh::bundle::CertificateBundle;
use peat_gateway_mesh::certificate::{Permissions, Tier};
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::{
    CLOSE_CERTIFICATE_REQUIRED, LinkError, MeshEndpoint, PeerAddress, UNAUTHENTICATED_WINDOW_BYTES,
};
use peat_gateway_mesh::enrollment::{
    Application, Decision, ENROLL_ALPN, EnrollmentError, EnrollmentRequest, EnrollmentResponse,
    ExplainedResponse, MESSAGE_BYTES_MAX, REASON_BYTES_MAX,
};
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::identity::endpoint_secret;
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use peat_gateway_mesh::policy::Policy;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use zeroize::Zeroizing;

const NOW_MS: u64 = 1_700_000_000_000;
/// The secret of the key that the device wants certified.
const DEVICE_KEY: [u8; 32] = [5; 32];
/// How long a step may take on a busy machine.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Admits every device that knows the token.
#[derive(Debug)]
struct TokenEnroller {
    genesis: Genesis,
    requests: AtomicUsize,
    rejections: Mutex<Vec<EnrollmentError>>,
}

impl TokenEnroller {
    fn open() -> Arc<Self> {
        let requests = AtomicUsize::new(0);
        let rejections = Mutex::default();
        Arc::new(Self { genesis: genesis(), requests, rejections })
    }
}

impl Enroll for TokenEnroller {
    fn enroll(
        &self,
        request: EnrollmentRequest,
        from: Option<SocketAddr>,
    ) -> BoxFuture<'_, ExplainedResponse> {
        assert!(from.is_some_and(|from| from.ip().is_loopback()));
        self.requests.fetch_add(1, Ordering::Relaxed);
        let application = request.application();
        let decision = if *application.token == b"let me in" {
            let key = request.subject_key();
            let node_id = &application.node_id;
            let issued = self.genesis.issue_certificate(
                key,
                node_id,
                Tier::Edge,
                Permissions::STANDARD,
                NOW_MS,
                0,
            );
            let formation_secret = Some(self.genesis.formation_secret());
            Decision::Approved { certificate: Box::new(issued.unwrap()), formation_secret }
        } else {
            Decision::Denied { reason: "unknown token".to_owned() }
        };
        let timestamp_ms = application.timestamp_ms;
        async move { EnrollmentResponse { decision, timestamp_ms }.into() }.boxed()
    }

    fn refused(&self, why: &EnrollmentError, from: Option<SocketAddr>) {
        assert!(from.is_some_and(|from| from.ip().is_loopback()));
        self.rejections.lock().unwrap().push(why.clone());
    }
}

/// Returns the same recorded response to every request.
#[derive(Debug)]
struct Recorded(EnrollmentResponse);

impl Enroll for Recorded {
    fn enroll(
        &self,
        _request: EnrollmentRequest,
        _from: Option<SocketAddr>,
    ) -> BoxFuture<'_, ExplainedResponse> {
        async { self.0.clone().into() }.boxed()
    }

    fn refused(&self, why: &EnrollmentError, _from: Option<SocketAddr>) {
        panic!("a recorded request was rejected: {why}");
    }
}

/// Tells every device to retry, for this reason.
#[derive(Debug)]
struct Postponing(String);

impl Enroll for Postponing {
    fn enroll(
        &self,
        _request: EnrollmentRequest,
        _from: Option<SocketAddr>,
    ) -> BoxFuture<'_, ExplainedResponse> {
        async { ExplainedResponse::pending(self.0.as_str(), NOW_MS) }.boxed()
    }

    fn refused(&self, why: &EnrollmentError, _from: Option<SocketAddr>) {
        panic!("a valid request was rejected: {why}");
    }
}

/// An enrollment server that counts its links to members.
struct EnrollmentServer {
    address: PeerAddress,
    endpoint: MeshEndpoint,
    links: Arc<AtomicUsize>,
    serving: JoinHandle<()>,
}

impl Drop for EnrollmentServer {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

fn loopback() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

fn genesis() -> Genesis {
    Genesis::create("acme", Policy::Controlled, NOW_MS, Zeroizing::new([7; 32])).unwrap()
}

fn formation_key() -> FormationKey {
    FormationKey::from_secret("acme", &genesis().formation_secret()).unwrap()
}

async fn endpoint(name: &str) -> MeshEndpoint {
    let secret = endpoint_secret(genesis().formation_secret().as_slice(), name);
    MeshEndpoint::bind(secret, loopback()).await.unwrap()
}

async fn server(enroller: Arc<dyn Enroll>) -> EnrollmentServer {
    let endpoint = endpoint("office").await;
    let address = PeerAddress { id: endpoint.id(), sockets: endpoint.local_addrs() };
    let links = Arc::new(AtomicUsize::new(0));
    let mut acceptor = endpoint.acceptor(formation_key()).with_enrollment(enroller);
    let counted = Arc::clone(&links);
    let serving = tokio::spawn(async move {
        let mut open = Vec::new();
        while let Some(accepted) = acceptor.accept().await {
            open.extend(accepted.ok());
            counted.store(open.len(), Ordering::Relaxed);
        }
    });
    EnrollmentServer { address, endpoint, links, serving }
}

fn request(token: &str) -> EnrollmentRequest {
    let application = Application {
        mesh_id: genesis().mesh_id(),
        node_id: "unit-1".to_owned(),
        requested_tier: Tier::Enterprise,
        token: Zeroizing::new(token.as_bytes().to_vec()),
        timestamp_ms: NOW_MS,
    };
    EnrollmentRequest::sign(application, &KeyPair::from_seed(&DEVICE_KEY)).unwrap()
}

/// Opens a plain QUIC endpoint, as another implementation would.
async fn raw_endpoint() -> Endpoint {
    Endpoint::builder(presets::Minimal)
        .relay_mode(RelayMode::Disabled)
        .clear_ip_transports()
        .bind_addr(loopback())
        .unwrap()
        .secret_key(SecretKey::from_bytes(&[9; 32]))
        .alpns(vec![ENROLL_ALPN.to_vec()])
        .bind()
        .await
        .unwrap()
}

/// A device of another implementation.
async fn raw_device(server: &EnrollmentServer) -> (Connection, SendStream, RecvStream, Endpoint) {
    let endpoint = raw_endpoint().await;
    let sockets = server.address.sockets.iter().copied().map(TransportAddr::Ip);
    let address = EndpointAddr::from_parts(server.address.id, sockets);
    let connection = endpoint.connect(address, ENROLL_ALPN).await.unwrap();
    let (send, receive) = connection.open_bi().await.unwrap();
    (connection, send, receive, endpoint)
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&u32::try_from(message.len()).unwrap().to_le_bytes(), message].concat()
}

async fn read_response(receive: &mut RecvStream) -> EnrollmentResponse {
    let read =
        timeout(TEST_TIMEOUT, receive.read_to_end(MESSAGE_BYTES_MAX)).await.unwrap().unwrap();
    let (length, response) = read.split_first_chunk::<4>().unwrap();
    assert_eq!(u32::from_le_bytes(*length) as usize, response.len());
    EnrollmentResponse::decode(response).unwrap()
}

fn reason(response: EnrollmentResponse) -> String {
    match response.decision {
        Decision::Denied { reason } => reason,
        other => panic!("expected a denial, got {other:?}"),
    }
}

#[tokio::test]
async fn device_without_the_secret_enrolls_and_joins_with_the_returned_credentials() {
    let server = server(TokenEnroller::open()).await;
    let outsider = MeshEndpoint::bind(SecretKey::from_bytes(&[1; 32]), loopback()).await.unwrap();
    let denied = outsider.enroll(&server.address, &request("hello")).await.unwrap();
    assert_eq!(denied.timestamp_ms, NOW_MS);
    assert_eq!(reason(denied), "unknown token");

    let response = outsider.enroll(&server.address, &request("let me in")).await.unwrap();
    let Decision::Approved { certificate, formation_secret } = response.decision else {
        panic!("not admitted: {response:?}")
    };
    let mut bundle = CertificateBundle::new([genesis().authority_public_key()]);
    bundle.add(*certificate, NOW_MS).unwrap();
    assert_eq!(bundle.validate_node_id("unit-1", NOW_MS).unwrap().claims().tier, Tier::Edge);

    let secret = formation_secret.unwrap();
    let member =
        MeshEndpoint::bind(endpoint_secret(secret.as_slice(), "unit-1"), loopback()).await.unwrap();
    let key = FormationKey::from_secret("acme", &secret).unwrap();
    let link = member.connect(&server.address, &key, Dialect::Versioned).await.unwrap();
    assert_eq!(link.peer_id(), server.endpoint.id());
    until("the link", async || server.links.load(Ordering::Relaxed), |links| *links == 1).await;
}

#[tokio::test]
async fn pending_response_carries_its_reason_up_to_the_limit() {
    let server = server(Arc::new(Postponing("q".repeat(REASON_BYTES_MAX + 1)))).await;
    let device = endpoint("any").await;
    let explained = device.enroll_explained(&server.address, &request("")).await.unwrap();
    assert_eq!(explained, ExplainedResponse::pending("q".repeat(REASON_BYTES_MAX), NOW_MS));
    let plain = device.enroll(&server.address, &request("")).await.unwrap();
    assert_eq!(plain.decision, Decision::Pending);
}

#[tokio::test]
async fn device_that_requires_certificates_syncs_only_with_the_certified_key() {
    let server = server(TokenEnroller::open()).await;
    let response = endpoint("any").await.enroll(&server.address, &request("let me in")).await;
    let Decision::Approved { certificate, formation_secret } = response.unwrap().decision else {
        panic!("not admitted")
    };
    let mut bundle = CertificateBundle::new([genesis().authority_public_key()]);
    bundle.add(*certificate, NOW_MS).unwrap();
    let secret = formation_secret.unwrap();
    let mut config = NodeConfig::new("strict", "acme", secret.clone());
    config.certified = Some(Arc::new(bundle));
    let strict = MeshNode::start(config).await.unwrap();

    let mut config = NodeConfig::new("unit-1", "acme", secret);
    config.endpoint_key = Some(SecretKey::from_bytes(&DEVICE_KEY));
    config.peers = vec![strict.address()];
    let certified = MeshNode::start(config).await.unwrap();
    let fields = serde_json::Map::from_iter([("x".to_owned(), 1.into())]);
    let key = "docs:1".to_owned();
    certified.write(&Change::Put { key, fields }).unwrap();
    until("the document", async || strict.document("docs:1"), Option::is_some).await;

    // The same name, with the endpoint key that any member can derive.
    let derived = endpoint("unit-1").await;
    let error =
        derived.connect(&strict.address(), &formation_key(), Dialect::Versioned).await.unwrap_err();
    let LinkError::Rejected { code, reason } = error else { panic!("{error:?}") };
    assert_eq!(code, u64::from(CLOSE_CERTIFICATE_REQUIRED));
    assert_eq!(reason, "certificate required");
    assert_eq!(strict.connected_peers(), [certified.id()]);
}

#[tokio::test]
async fn wire_format_matches_released_versions() {
    let file = vector_file("enrollment");
    let device = endpoint("device").await;
    let service = raw_endpoint().await;
    let address = PeerAddress { id: service.id(), sockets: service.bound_sockets() };
    let responses = list(&file, "responses");
    assert!(responses.len() >= list(&file, "requests").len());
    for (response, request) in responses.iter().zip(list(&file, "requests").iter().cycle()) {
        let recorded_response = EnrollmentResponse::decode(&bytes(response, "encoded")).unwrap();
        // This crate plays the device.
        let serving = async {
            let connection = service.accept().await.unwrap().await.unwrap();
            let (mut send, mut receive) = connection.accept_bi().await.unwrap();
            let received = receive.read_to_end(MESSAGE_BYTES_MAX).await.unwrap();
            assert_eq!(received, bytes(request, "stream_frame"));
            send.write_all(&bytes(response, "stream_frame")).await.unwrap();
            send.finish().unwrap();
            connection.closed().await;
        };
        let recorded = EnrollmentRequest::decode(&bytes(request, "encoded")).unwrap();
        let (result, ()) = tokio::join!(device.enroll(&address, &recorded), serving);
        assert_eq!(result.unwrap(), recorded_response);
        // This crate plays the admitting member.
        let server = server(Arc::new(Recorded(recorded_response))).await;
        let (connection, mut send, mut receive, _endpoint) = raw_device(&server).await;
        send.write_all(&bytes(request, "stream_frame")).await.unwrap();
        send.finish().unwrap();
        let read = timeout(TEST_TIMEOUT, receive.read_to_end(MESSAGE_BYTES_MAX)).await.unwrap();
        assert_eq!(read.unwrap(), bytes(response, "stream_frame"));
        connection.close(0_u32.into(), b"");
    }
}

#[tokio::test]
async fn device_that_reads_late_still_gets_its_response_and_may_close_immediately() {
    let server = server(TokenEnroller::open()).await;
    let (connection, mut send, mut receive, _endpoint) = raw_device(&server).await;
    send.write_all(&framed(&request("let me in").encode())).await.unwrap();
    send.finish().unwrap();
    // Read late: a server that closes right after writing would have closed by now.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(connection.close_reason().is_none());
    let response = read_response(&mut receive).await;
    assert!(matches!(response.decision, Decision::Approved { .. }), "{response:?}");
    connection.close(0_u32.into(), b"");
}

#[tokio::test]
async fn stalled_devices_time_out_without_delaying_others() {
    let server = server(TokenEnroller::open()).await;
    let (silent, ..) = &raw_device(&server).await;
    let (not_reading, mut send, _receive, _endpoint) = raw_device(&server).await;
    send.write_all(&framed(&request("let me in").encode())).await.unwrap();
    let other = endpoint("other").await;
    let request = request("hello");
    let enrolling = timeout(Duration::from_secs(5), other.enroll(&server.address, &request));
    assert_eq!(reason(enrolling.await.unwrap().unwrap()), "unknown token");
    assert!(silent.close_reason().is_none() && not_reading.close_reason().is_none());
    let wait_max = TEST_TIMEOUT + REQUEST_TIMEOUT.max(CLOSE_TIMEOUT);
    timeout(wait_max, async { tokio::join!(silent.closed(), not_reading.closed()) }).await.unwrap();
}

#[tokio::test]
async fn invalid_request_is_denied_with_a_reason_and_reported_but_not_decided() {
    let enroller = TokenEnroller::open();
    let server = server(Arc::clone(&enroller) as _).await;
    let mut forged = request("let me in").encode();
    forged[40] ^= 1;
    let huge = vec![0; 600_000];
    for (message, expected) in [
        (framed(&forged), "the signature doesn't match the subject key"),
        (framed(b"hello"), "truncated subject key"),
        (framed(b"hello")[..7].to_vec(), "truncated announced length"),
        (framed(&huge), "it has 600000 bytes; the limit is 65536"),
    ] {
        let (_connection, mut send, mut receive, _endpoint) = raw_device(&server).await;
        // Like most devices, write the whole request before reading.
        send.write_all(&message).await.unwrap();
        send.finish().unwrap();
        let reason = reason(read_response(&mut receive).await);
        assert!(reason.contains(expected), "{reason}");
        let reported = enroller.rejections.lock().unwrap().pop();
        assert_eq!(reported.map(|why| why.to_string()), Some(reason));
    }
    assert_eq!(enroller.requests.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn unauthenticated_peer_has_a_small_receive_window() {
    let server = server(TokenEnroller::open()).await;
    let (connection, ..) = &raw_device(&server).await;
    let (mut unread, _receive) = connection.open_bi().await.unwrap();
    let oversized = vec![0; UNAUTHENTICATED_WINDOW_BYTES as usize * 2];
    let written = timeout(Duration::from_secs(1), unread.write_all(&oversized)).await;
    assert!(written.is_err(), "{written:?}");
}

#[tokio::test]
async fn member_without_enrollment_enabled_rejects_enrollment_connections() {
    let member = endpoint("member").await;
    let address = PeerAddress { id: member.id(), sockets: member.local_addrs() };
    let mut acceptor = member.acceptor(formation_key());
    let device = endpoint("device").await;
    let request = request("let me in");
    tokio::select! {
        outcome = device.enroll(&address, &request) => {
            assert!(matches!(outcome, Err(NoResponse::NotReached(_))), "{outcome:?}");
        }
        Some(Ok(link)) = acceptor.accept() => panic!("{link:?}"),
    }
}
