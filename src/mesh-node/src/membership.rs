//! How `mesh-node` joins a mesh: with the mesh's credentials, or by enrolling and saving the result.
//!
//! ```text
//!   STATE/device.key         the certified key, which is also the endpoint key; 32 bytes. Secret
//!   STATE/formation.secret   the secret shared by all members; 32 bytes. Secret
//!   STATE/certificate        the certificate in wire format
//! ```
//!
//! Nodes that require certificates look one up by the peer's endpoint ID, so an enrolled node connects with its
//! certified key and is identified by that key. A node with credentials derives its ID from its name.

use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgGroup, Args};
use peat_gateway_cli::{Exit, Failure, chain, credential_files};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::private_file;
use peat_gateway_mesh::certificate::{MeshCertificate, Tier};
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::endpoint::{MeshEndpoint, PeerAddress};
use peat_gateway_mesh::enrollment::{Application, Decision, EnrollmentRequest};
use peat_gateway_mesh::identity::{SecretKey, SigningKey};
use peat_gateway_state::record::renew_after;
use tokio::time::{sleep, timeout};
use zeroize::Zeroizing;

use super::enrolling::{Membership, RETRY_DELAY_MAX, retry_delays};
use super::over_http::HttpEnrollment;

/// How long a node waits to renew a due or expired certificate before it continues with the old one.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);
/// The renewal timeout if a user must first approve a device code.
const APPROVAL_TIMEOUT: Duration = Duration::from_secs(300);

/// Either credentials or enrollment options.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("enrolling").conflicts_with("credentials").requires_all(["mesh", "formation", "state"])))]
pub(super) struct JoinOptions {
    /// File with the output of `formation credentials`, or - for standard input
    #[arg(long, value_name = "FILE", required_unless_present = "enrolling")]
    credentials: Option<PathBuf>,
    /// Enroll at `<endpoint id>@address:port` before syncing; repeat for each gateway address. The response
    /// is saved in --state
    #[arg(long, value_name = "ID@ADDRESS", group = "enrolling")]
    enroll: Vec<String>,
    /// File with an enrollment token or a token from the organization's provider, or - for standard input
    #[arg(long, value_name = "FILE", group = "proof", requires = "enrolling")]
    token_file: Option<PathBuf>,
    /// ID of the mesh to enroll in, as 8 hexadecimal digits
    #[arg(long, value_name = "MESH", requires = "enrolling")]
    mesh: Option<String>,
    /// Formation ID, if it differs from the mesh name
    #[arg(long, value_name = "APP")]
    formation: Option<String>,
    #[command(flatten)]
    over_http: HttpEnrollment,
}

/// Everything that a node needs to join its mesh.
pub(super) struct Member {
    pub(super) formation_id: String,
    pub(super) formation_secret: Zeroizing<[u8; 32]>,
    /// The key and certificate of a node that enrolled.
    pub(super) certified: Option<Certified>,
}

/// An enrolled node's own key and certificate.
pub(super) struct Certified {
    /// The endpoint's key.
    pub(super) key: SecretKey,
    /// The certificate of that key.
    pub(super) certificate: MeshCertificate,
}

/// How a node reaches the gateway to enroll.
enum EnrollmentTransport<'a> {
    /// Over the mesh protocol, from this local address.
    Mesh(PeerAddress, IpAddr),
    /// Over the HTTP API, into this formation.
    Http(&'a HttpEnrollment, &'a str),
}

impl JoinOptions {
    /// Whether the credentials or the token come from standard input.
    pub(super) fn reads_stdin(&self) -> bool {
        [&self.credentials, &self.token_file]
            .into_iter()
            .flatten()
            .any(|path| path.as_os_str() == "-")
    }

    /// Returns the node's membership. Enrolls if necessary, retrying until the gateway has decided.
    ///
    /// # Errors
    /// The credentials or the saved state are unusable, or the gateway denies the node.
    pub(super) async fn member(
        &self,
        name: &str,
        bind: IpAddr,
        state: Option<&Path>,
    ) -> Result<Member, Failure> {
        if let Some(credentials) = &self.credentials {
            let credentials = read_credentials(credentials)?;
            let mesh_name = || credentials.mesh_name().to_owned();
            return Ok(Member {
                formation_id: self.formation.clone().unwrap_or_else(mesh_name),
                formation_secret: credentials.formation_secret().clone(),
                certified: None,
            });
        }
        let (Some(mesh_id), Some(formation_id), Some(state)) = (&self.mesh, &self.formation, state)
        else {
            let needed = "--enroll requires --mesh, --formation and --state";
            return Err(Failure::new(Exit::Usage, needed));
        };
        let application = Application {
            mesh_id: mesh_id.clone(),
            node_id: name.to_owned(),
            requested_tier: Tier::Edge,
            token: self.token()?,
            timestamp_ms: unix_ms(),
        };
        let transport = match self.gateway()? {
            Some(gateway) => EnrollmentTransport::Mesh(gateway, bind),
            None => EnrollmentTransport::Http(&self.over_http, formation_id),
        };
        let kept = SavedState { directory: state.to_owned() };
        let device = kept.device_key()?;
        let (certificate, formation_secret) =
            membership(&kept, &device, &transport, application).await?;
        Ok(Member {
            formation_id: formation_id.clone(),
            formation_secret,
            certified: Some(Certified {
                key: SecretKey::from_bytes(device.as_bytes()),
                certificate,
            }),
        })
    }

    fn token(&self) -> Result<Zeroizing<Vec<u8>>, Failure> {
        let Some(path) = &self.token_file else { return Ok(Zeroizing::default()) };
        Ok(Zeroizing::new(credential_files::text(path)?.as_bytes().to_vec()))
    }

    /// All gateway nodes share one endpoint ID in a mesh, and the current leader responds.
    fn gateway(&self) -> Result<Option<PeerAddress>, Failure> {
        let mut gateway: Option<PeerAddress> = None;
        for text in &self.enroll {
            let unusable =
                || Failure::new(Exit::Usage, format!("{text:?} is not <endpoint id>@address:port"));
            let (id, address) = text.rsplit_once('@').ok_or_else(unusable)?;
            let id = id.parse().map_err(|_| unusable())?;
            let socket: SocketAddr = address.parse().map_err(|_| unusable())?;
            let known = gateway.get_or_insert_with(|| PeerAddress { id, sockets: Vec::new() });
            if known.id != id {
                let several =
                    "--enroll specifies several gateways; all addresses must have the same ID";
                return Err(Failure::new(Exit::Usage, several));
            }
            known.sockets.push(socket);
        }
        Ok(gateway)
    }
}

/// Returns the saved membership, or enrolls. A certificate is renewed by enrolling again.
async fn membership(
    kept: &SavedState,
    device: &SigningKey,
    transport: &EnrollmentTransport<'_>,
    application: Application,
) -> Result<Membership, Failure> {
    let is_ours = |certificate: &MeshCertificate| {
        let claims = certificate.claims();
        claims.subject_key == device.verifying_key().to_bytes()
            && claims.mesh_id == application.mesh_id
            && claims.node_id == application.node_id
            && certificate.verify().is_ok()
    };
    let old = kept.membership()?.filter(|(certificate, _)| is_ours(certificate));
    if let Some(old) = old.clone().filter(|(certificate, _)| is_fresh(certificate, unix_ms())) {
        return Ok(old);
    }
    let is_member = old.as_ref().is_some_and(|(certificate, _)| certificate.valid_at(unix_ms()));
    let enrolling = async {
        let (certificate, secret) = match transport {
            EnrollmentTransport::Mesh(gateway, bind) => {
                enroll(gateway, &application, device, *bind).await?
            }
            EnrollmentTransport::Http(http, app) => {
                http.enroll(app, &application, device, is_member).await?
            }
        };
        if !is_ours(&certificate) {
            let wrong = "the gateway's certificate is for another node, key or mesh";
            return Err(Failure::new(Exit::Failed, wrong));
        }
        kept.keep(&certificate, &secret)?;
        Ok((certificate, secret))
    };
    let waits_for_user = !is_member
        && matches!(transport, EnrollmentTransport::Http(http, _) if http.waits_for_user());
    let limit = if waits_for_user { APPROVAL_TIMEOUT } else { RENEWAL_TIMEOUT };
    let Some(old) = old else { return enrolling.await };
    // The mesh works without a gateway, so a node must be able to start without one too.
    let reason = match timeout(limit, enrolling).await {
        Ok(Ok(new)) => return Ok(new),
        Ok(Err(failure)) => failure.message().to_owned(),
        Err(_) => "timed out waiting for a decision".to_owned(),
    };
    let expires_at_ms = old.0.claims().expires_at_ms;
    tracing::warn!(
        reason,
        expires_at_ms,
        "failed to renew the certificate; syncing with the old one"
    );
    Ok(old)
}

/// Whether a certificate is valid and not yet due for renewal.
fn is_fresh(certificate: &MeshCertificate, now_ms: u64) -> bool {
    let claims = certificate.claims();
    let due = renew_after(claims.issued_at_ms, claims.expires_at_ms);
    certificate.valid_at(now_ms) && due.is_none_or(|due| now_ms < due)
}

/// Retries until there is a decision. Every request uses the same key, so the device is admitted only once.
async fn enroll(
    gateway: &PeerAddress,
    application: &Application,
    device: &SigningKey,
    bind: IpAddr,
) -> Result<Membership, Failure> {
    // Not a member yet, so any identity will do.
    let endpoint = MeshEndpoint::bind(SecretKey::from_bytes(&*random()?), SocketAddr::new(bind, 0))
        .await
        .map_err(|error| Failure::new(Exit::Failed, chain(&error)))?;
    let mut delays = retry_delays();
    let decided = loop {
        // Sign each request again, because the gateway rejects an old signature as a replay.
        let application = Application { timestamp_ms: unix_ms(), ..application.clone() };
        let request = EnrollmentRequest::sign(application, device)
            .map_err(|error| Failure::new(Exit::Usage, error.to_string()))?;
        match endpoint.enroll(gateway, &request).await.map(|response| response.decision) {
            Ok(Decision::Approved { certificate, formation_secret: Some(secret) }) => {
                break Ok((*certificate, secret));
            }
            Ok(Decision::Approved { formation_secret: None, .. }) => {
                let missing =
                    "the gateway admitted this node but doesn't share the formation's secret";
                break Err(Failure::new(Exit::Failed, missing));
            }
            Ok(Decision::Denied { reason } | Decision::Revoked { reason }) => {
                let message = format!("the gateway denied this node's enrollment: {reason}");
                break Err(Failure::new(Exit::Forbidden, message));
            }
            Ok(Decision::Pending) => {
                tracing::warn!("enrollment is pending; retrying")
            }
            Err(error) => tracing::warn!(error = chain(&error), "failed to enroll; retrying"),
        }
        sleep(delays.next().unwrap_or(RETRY_DELAY_MAX)).await;
    };
    endpoint.close().await;
    decided
}

/// The state that an enrolled node persists between runs.
struct SavedState {
    directory: PathBuf,
}

impl SavedState {
    /// Returns the device's key, generating it on the first run.
    fn device_key(&self) -> Result<SigningKey, Failure> {
        let path = self.directory.join("device.key");
        if let Some(secret) = read_secret(&path)? {
            return Ok(SigningKey::from_bytes(&secret));
        }
        fs::create_dir_all(&self.directory)?;
        let secret = random()?;
        private_file::replace(&path, secret.as_slice())?;
        Ok(SigningKey::from_bytes(&secret))
    }

    fn membership(&self) -> Result<Option<Membership>, Failure> {
        let path = self.directory.join("certificate");
        let certificate = match fs::read(&path) {
            Ok(encoded) => MeshCertificate::decode(&encoded).map_err(|error| {
                Failure::new(Exit::Failed, format!("could not use {}: {error}", path.display()))
            })?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let secret = read_secret(&self.directory.join("formation.secret"))?;
        Ok(secret.map(|secret| (certificate, secret)))
    }

    /// Writes the certificate last, so that its presence implies that the state is complete.
    fn keep(&self, certificate: &MeshCertificate, secret: &[u8; 32]) -> Result<(), Failure> {
        private_file::replace(&self.directory.join("formation.secret"), secret)?;
        Ok(private_file::replace(&self.directory.join("certificate"), &certificate.encode())?)
    }
}

/// Reads a 32-byte secret from a file, if the file exists.
fn read_secret(path: &Path) -> Result<Option<Zeroizing<[u8; 32]>>, Failure> {
    let bytes = match fs::read(path) {
        Ok(bytes) => Zeroizing::new(bytes),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let mut secret = Zeroizing::new([0; 32]);
    if bytes.len() != secret.len() {
        let wrong = format!("{} has {} bytes instead of 32", path.display(), bytes.len());
        return Err(Failure::new(Exit::Failed, wrong));
    }
    secret.copy_from_slice(&bytes);
    Ok(Some(secret))
}

fn random() -> Result<Zeroizing<[u8; 32]>, Failure> {
    let mut random = Zeroizing::new([0; 32]);
    getrandom::fill(random.as_mut_slice()).map_err(|error| {
        Failure::new(Exit::Failed, format!("could not generate a key: {error}"))
    })?;
    Ok(random)
}

fn read_credentials(path: &Path) -> Result<Credentials, Failure> {
    let unusable = |reason: String| {
        let name = path.display();
        Failure::new(Exit::Usage, format!("could not use the credentials in {name}: {reason}"))
    };
    let text = credential_files::text(path)?;
    // The decoder's message would show a byte of the secret.
    let bytes = STANDARD
        .decode(text.as_str())
        .map(Zeroizing::new)
        .map_err(|_| unusable("not base64".into()))?;
    Credentials::decode(&bytes).map_err(|error| unusable(error.to_string()))
}

#[cfg(test)]
mod tests {
    use peat_gateway_mesh::certificate::{Claims, Permissions};
    use peat_gateway_mesh::genesis::Genesis;
    use peat_gateway_mesh::policy::Policy;

    use super::*;

    #[test]
    fn invalid_credentials_are_rejected_without_being_shown() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("credentials");
        fs::write(&path, "canary-secret!").unwrap();
        let failure = read_credentials(&path).unwrap_err();
        assert!(!failure.message().contains("canary"), "{}", failure.message());
    }

    #[test]
    fn credentials_are_read_as_editors_and_powershell_save_them() {
        let genesis = Genesis::create("field", Policy::Open, 1, Zeroizing::new([7; 32])).unwrap();
        let text = format!("\u{feff}{}\r\n", STANDARD.encode(genesis.credentials().encode()));
        let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let file = tempfile::NamedTempFile::new().unwrap();
        for bytes in [utf16, text.into_bytes()] {
            fs::write(&file, bytes).unwrap();
            assert_eq!(read_credentials(file.path()).unwrap().mesh_id(), genesis.mesh_id());
        }
    }

    #[test]
    fn certificate_is_fresh_for_two_thirds_of_its_lifetime() {
        let claims = |expires_at_ms| Claims {
            subject_key: [1; 32],
            mesh_id: "0123ABCD".into(),
            node_id: "unit-1".into(),
            tier: Tier::Edge,
            permissions: Permissions::default(),
            issued_at_ms: 1000,
            expires_at_ms,
        };
        let key = SigningKey::from_bytes(&[1; 32]);
        let issue = |expires_at_ms| MeshCertificate::issue(claims(expires_at_ms), &key).unwrap();
        let fresh = |now_ms| is_fresh(&issue(1300), now_ms);
        assert_eq!([999, 1000, 1199, 1200, 1300].map(fresh), [false, true, true, false, false]);
        assert!(is_fresh(&issue(0), u64::MAX));
    }

    #[test]
    fn an_enrolled_node_keeps_its_key() {
        let root = tempfile::tempdir().unwrap();
        let kept = SavedState { directory: root.path().join("state") };
        let key = kept.device_key().unwrap();
        assert_eq!(kept.device_key().unwrap(), key);
        assert!(kept.membership().unwrap().is_none());
        fs::write(root.path().join("state/device.key"), "short").unwrap();
        assert!(kept.device_key().unwrap_err().message().ends_with("has 5 bytes instead of 32"));
    }
}
