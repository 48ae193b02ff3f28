//! How `mesh-node` joins a mesh: with the mesh's credentials, or by enrolling and saving the result.
//!
//! Nodes that require certificates look one up by the peer's endpoint ID, so an enrolled node connects with its
//! certified key and is identified by that key. A node with credentials derives its ID from its name.

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use crate::console::{Exit, Failure, chain, credential_files};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgGroup, Args};
use peat_gateway_api_types::SecretText;
use peat_gateway_api_types::join::Join;
use peat_gateway_crypto::ed25519::KeyPair;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::admission::NoResponse;
use peat_gateway_mesh::certificate::{MeshCertificate, Tier};
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::endpoint::{LinkError, MeshEndpoint, PeerAddress};
use peat_gateway_mesh::enrollment::{Application, Decision, EnrollmentRequest};
use peat_gateway_mesh::identity::SecretKey;
use tokio::time::{sleep, timeout};
use zeroize::Zeroizing;

use super::diagnosis::UNREACHABLE_ADVICE;
use super::enrolling::{Membership, RETRY_DELAY_MAX, random, retry_delays};
use super::gateway::{default_bind, resolve};
use super::over_http::HttpEnrollment;
use super::renewal::is_fresh;
use super::saved_state::{SavedGateway, SavedState, default_directory};

/// How long a node waits to renew a due or expired certificate before it continues with the old one.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);
/// The renewal timeout if a user must first approve a device code.
const APPROVAL_TIMEOUT: Duration = Duration::from_secs(300);

/// A join string, credentials or enrollment options.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("enrolling").conflicts_with("credentials").requires("formation")))]
#[command(group(ArgGroup::new("joining").conflicts_with_all(["credentials", "enrolling", "proof", "mesh", "formation"])))]
pub(super) struct JoinOptions {
    /// Enroll and connect with the output of `token create --join`. Other users of this machine can see it in
    /// the process list
    #[arg(long, value_name = "STRING", group = "joining", value_parser = secret_text)]
    #[arg(required_unless_present_any = ["join_file", "credentials", "enrolling"])]
    join: Option<SecretText>,
    /// Like --join, but read the string from a file, or - for standard input
    #[arg(long, value_name = "FILE", group = "joining")]
    join_file: Option<PathBuf>,
    /// File with the output of `formation credentials`, or - for standard input
    #[arg(long, value_name = "FILE")]
    credentials: Option<PathBuf>,
    /// Enroll at `<endpoint id>@address:port` before syncing; repeat for each gateway address. The response
    /// is saved in --state
    #[arg(long, value_name = "ID@ADDRESS", group = "enrolling", requires = "mesh")]
    enroll: Vec<String>,
    /// File with an enrollment token or a token from the organization's provider, or - for standard input
    #[arg(long, value_name = "FILE", group = "proof", requires = "enrolling")]
    token_file: Option<PathBuf>,
    /// ID of the mesh to enroll in, as 8 hexadecimal digits
    #[arg(long, value_name = "MESH", requires = "enrolling")]
    mesh: Option<String>,
    /// Formation ID, if it differs from the mesh name
    #[arg(long, value_name = "FORMATION")]
    formation: Option<String>,
    #[command(flatten)]
    over_http: HttpEnrollment,
    /// Renew the certificate at startup even if it isn't due, to get the formation's new credentials after a rotation
    #[arg(long, conflicts_with = "credentials")]
    pub(super) renew: bool,
    /// The gateway's PEAT_MESH_NODE_NAME, from which its endpoint ID is derived after a rotation
    #[arg(long, value_name = "NAME", default_value = "peat-gateway")]
    gateway_name: String,
    /// The join string or token from standard input, which can be read only once.
    #[arg(skip)]
    input: OnceLock<SecretText>,
}

/// Accepts any text, because clap would repeat a rejected value in its error.
fn secret_text(text: &str) -> Result<SecretText, Infallible> {
    Ok(SecretText::new(text))
}

/// Everything that a node needs to join its mesh.
pub(super) struct Member {
    pub(super) formation_id: String,
    pub(super) formation_secret: Zeroizing<[u8; 32]>,
    /// The key and certificate of a node that enrolled.
    pub(super) certified: Option<Certified>,
    /// The gateway, if the node dials it without a `--peer` for it.
    pub(super) gateway: Option<PeerAddress>,
}

/// An enrolled node's own key and certificate.
pub(super) struct Certified {
    /// The endpoint's key.
    pub(super) key: SecretKey,
    /// The certificate of that key.
    pub(super) certificate: MeshCertificate,
    /// The directory in which both are saved.
    pub(super) state: SavedState,
}

/// The options of the node itself that affect how it joins.
#[derive(Clone, Copy)]
pub(super) struct Applicant<'a> {
    pub(super) name: &'a str,
    pub(super) bind: Option<IpAddr>,
    pub(super) state: Option<&'a Path>,
    pub(super) has_peers: bool,
    /// Whether to renew a certificate that isn't due.
    pub(super) renews: bool,
}

impl Applicant<'_> {
    fn saved_state(&self, mesh: &str, options: &JoinOptions) -> SavedState {
        let default = || default_directory(mesh, self.name);
        let directory = self.state.map_or_else(default, Path::to_owned);
        SavedState { directory, gateway_name: options.gateway_name.clone() }
    }

    /// An empty `mesh_id` stands for whichever mesh the gateway reports.
    fn application(&self, mesh_id: &str, token: Zeroizing<Vec<u8>>) -> Application {
        Application {
            mesh_id: mesh_id.to_owned(),
            node_id: self.name.to_owned(),
            requested_tier: Tier::Edge,
            token,
            timestamp_ms: unix_ms(),
        }
    }

    fn over_mesh(&self, gateway: &PeerAddress) -> EnrollmentTransport<'static> {
        let bind = self.bind.unwrap_or_else(|| default_bind([gateway]).ip());
        EnrollmentTransport::Mesh(gateway.clone(), bind)
    }
}

impl Member {
    async fn enroll(
        kept: &SavedState,
        transport: &EnrollmentTransport<'_>,
        application: Application,
        formation_id: &str,
        renews: bool,
    ) -> Result<Self, Failure> {
        let device = kept.device_key()?;
        let (certificate, formation_secret) =
            membership(kept, &device, transport, application, renews).await?;
        let key = SecretKey::from_bytes(device.seed());
        let state = kept.clone();
        Ok(Self {
            formation_id: formation_id.to_owned(),
            formation_secret,
            certified: Some(Certified { key, certificate, state }),
            gateway: None,
        })
    }
}

/// How a node reaches the gateway to enroll.
enum EnrollmentTransport<'a> {
    /// Over the mesh protocol, from this local address.
    Mesh(PeerAddress, IpAddr),
    /// Over the HTTP API, into this formation.
    Http(&'a HttpEnrollment, &'a str),
}

impl JoinOptions {
    /// Whether the join string, the credentials or the token come from standard input.
    pub(super) fn reads_stdin(&self) -> bool {
        [&self.join_file, &self.credentials, &self.token_file]
            .into_iter()
            .flatten()
            .any(|path| path.as_os_str() == "-")
    }

    /// Returns the node's membership. Enrolls if necessary, retrying until the gateway has decided.
    ///
    /// # Errors
    /// The credentials or the saved state are unusable, or the gateway denies the node.
    pub(super) async fn member(&self, node: Applicant<'_>) -> Result<Member, Failure> {
        if let Some(credentials) = &self.credentials {
            let credentials = read_credentials(credentials)?;
            let mesh_name = || credentials.mesh_name().to_owned();
            return Ok(Member {
                formation_id: self.formation.clone().unwrap_or_else(mesh_name),
                formation_secret: credentials.formation_secret().clone(),
                certified: None,
                gateway: None,
            });
        }
        if let Some(Join { mesh_id, gateway, token }) = self.read_join()? {
            let peer = resolve(&gateway).await?;
            let token = Zeroizing::new(token.expose().as_bytes().to_vec());
            let kept = node.saved_state(&mesh_id, self);
            let transport = node.over_mesh(&peer);
            let application = node.application(&mesh_id, token);
            let member =
                Member::enroll(&kept, &transport, application, &gateway.device_app_id, node.renews)
                    .await?;
            return Ok(Member { gateway: Some(peer), ..member });
        }
        let Some(formation) = self.formation.as_deref() else {
            return Err(Failure::new(Exit::Usage, "enrollment requires --formation"));
        };
        let mesh_id = self.mesh.as_deref().unwrap_or_default();
        let application = node.application(mesh_id, self.token()?);
        let Some(peer) = self.gateway()? else {
            return self.member_over_http(node, formation, application).await;
        };
        let kept = node.saved_state(mesh_id, self);
        let transport = node.over_mesh(&peer);
        let member = Member::enroll(&kept, &transport, application, formation, node.renews).await?;
        Ok(Member { gateway: (!node.has_peers).then_some(peer), ..member })
    }

    async fn member_over_http(
        &self,
        node: Applicant<'_>,
        formation: &str,
        application: Application,
    ) -> Result<Member, Failure> {
        let kept = node.saved_state(&self.over_http.qualified(formation).unwrap_or_default(), self);
        let transport = EnrollmentTransport::Http(&self.over_http, formation);
        let mut member =
            Member::enroll(&kept, &transport, application, formation, node.renews).await?;
        let gateway = kept.gateway()?.and_then(|saved| saved.gateway);
        if let Some(gateway) = &gateway {
            member.formation_id.clone_from(&gateway.device_app_id);
        }
        match gateway {
            _ if node.has_peers => {}
            Some(gateway) => member.gateway = Some(resolve(&gateway).await?),
            None => tracing::warn!(
                "not connecting to the gateway, because it didn't report its address in the mesh when this \
                 node enrolled; pass --peer"
            ),
        }
        Ok(member)
    }

    fn read_join(&self) -> Result<Option<Join>, Failure> {
        let parsed = match (&self.join, &self.join_file) {
            (Some(text), _) => Join::parse(text.expose()),
            (None, Some(path)) => Join::parse(self.read(path)?.expose()),
            (None, None) => return Ok(None),
        };
        parsed.map(Some).map_err(|error| {
            Failure::new(Exit::Usage, format!("could not use the join string: {error}"))
        })
    }

    fn token(&self) -> Result<Zeroizing<Vec<u8>>, Failure> {
        let Some(path) = &self.token_file else { return Ok(Zeroizing::default()) };
        Ok(Zeroizing::new(self.read(path)?.expose().as_bytes().to_vec()))
    }

    fn read(&self, path: &Path) -> Result<SecretText, Failure> {
        if let Some(text) = self.input.get() {
            return Ok(text.clone());
        }
        let text = SecretText::new(credential_files::text(path)?.as_str());
        Ok(if path.as_os_str() == "-" { self.input.get_or_init(|| text).clone() } else { text })
    }

    /// Whether the node enrolls through the HTTP API.
    pub(super) fn is_over_http(&self) -> bool {
        self.over_http.qualified("").is_some()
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
    device: &KeyPair,
    transport: &EnrollmentTransport<'_>,
    application: Application,
    renews: bool,
) -> Result<Membership, Failure> {
    let is_ours = |certificate: &MeshCertificate| {
        let claims = certificate.claims();
        claims.subject_key == device.public_key()
            && (application.mesh_id.is_empty() || claims.mesh_id == application.mesh_id)
            && claims.node_id == application.node_id
            && certificate.verify().is_ok()
    };
    let formation = match transport {
        EnrollmentTransport::Http(http, app) => http.qualified(app),
        EnrollmentTransport::Mesh(..) => None,
    };
    // Without a mesh ID, only the saved formation shows which mesh a saved certificate is for.
    let is_same_mesh = !application.mesh_id.is_empty()
        || kept.gateway()?.map(|saved| saved.formation) == formation;
    let old = kept.membership()?.filter(|(certificate, _)| is_same_mesh && is_ours(certificate));
    if let Some(old) =
        old.clone().filter(|(certificate, _)| !renews && is_fresh(certificate, unix_ms()))
    {
        return Ok(old);
    }
    let is_member = old.as_ref().is_some_and(|(certificate, _)| certificate.valid_at(unix_ms()));
    let enrolling = async {
        let ((certificate, secret), gateway) = match transport {
            EnrollmentTransport::Mesh(gateway, bind) => {
                (enroll(&kept.current(gateway.clone())?, &application, device, *bind).await?, None)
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
        if let Some(formation) = formation {
            kept.keep_gateway(&SavedGateway { formation, gateway })?;
        }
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

/// Retries until there is a decision. Every request uses the same key, so the device is admitted only once.
async fn enroll(
    gateway: &PeerAddress,
    application: &Application,
    device: &KeyPair,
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
        let explained = endpoint.enroll_explained(gateway, &request).await;
        match explained.map(|one| (one.response.decision, one.pending_reason)) {
            Ok((Decision::Approved { certificate, formation_secret: Some(secret) }, _)) => {
                break Ok((*certificate, secret));
            }
            Ok((Decision::Approved { formation_secret: None, .. }, _)) => {
                let missing = "the gateway admitted this node but doesn't share the formation's secret; enable \
                               `shares_secret` on the formation, or use --credentials";
                break Err(Failure::new(Exit::Failed, missing));
            }
            Ok((Decision::Denied { reason } | Decision::Revoked { reason }, _)) => {
                let message = format!("the gateway denied this node's enrollment: {reason}");
                break Err(Failure::new(Exit::Forbidden, message));
            }
            Ok((Decision::Pending, Some(reason))) => {
                tracing::warn!(reason, "failed to enroll; retrying");
            }
            Ok((Decision::Pending, None)) => {
                let advice =
                    "if the formation's policy is strict, an operator must approve this node";
                tracing::warn!(advice, "enrollment is pending; retrying");
            }
            Err(NoResponse::NotReached(LinkError::Unreachable { sockets })) => tracing::warn!(
                "failed to enroll; retrying: the gateway at {sockets:?} doesn't respond: {UNREACHABLE_ADVICE}"
            ),
            Err(error) => tracing::warn!(error = chain(&error), "failed to enroll; retrying"),
        }
        sleep(delays.next().unwrap_or(RETRY_DELAY_MAX)).await;
    };
    endpoint.close().await;
    decided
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
    use std::fs;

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
}
