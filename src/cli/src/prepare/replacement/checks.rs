//! Finds out from the running nodes whether they have loaded a directory's step.

use peat_gateway_api_types::Vitals;
use peat_gateway_client::{Client, Error, requests};
use peat_gateway_crypto::sha256;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_keys::{Kek, Keyring};
use peat_gateway_net::trust;
use rustls::pki_types::CertificateDer;

use super::steps;
use crate::Failure;
use crate::connection::client_builder;
use crate::pki::Purpose;
use crate::pki::chain::{self, Certificates};
use crate::prepare::certificates::file_names;
use crate::prepare::directory::{ADMIN_TOKEN, Content, Directory, KEK, Step, lines};
use crate::prepare::host::Host;
use crate::prepare::{node, rejected};

/// The cluster of a directory. It is reached with the directory's own token and CAs, which are valid in every step.
pub(super) struct Cluster<'d> {
    pub(super) directory: &'d Directory,
    pub(super) client: Client,
}

/// A member that responds.
struct Member<'d> {
    host: &'d Host,
    vitals: Vitals,
    keys: Vec<String>,
}

impl<'d> Cluster<'d> {
    pub(super) fn connect(directory: &'d Directory) -> Result<Self, Failure> {
        let mut cas = steps::trusted(directory, Purpose::Api)?;
        cas.extend(steps::old_cas(directory, Purpose::Api)?);
        let client = with_token(client(directory, cas)?, &directory.shared(ADMIN_TOKEN)?);
        Ok(Self { directory, client })
    }

    /// Returns the first reason why the next step isn't safe yet.
    pub(super) async fn find_unfinished(&self) -> Result<Option<String>, Failure> {
        let members = match self.members().await? {
            Ok(members) => members,
            Err(reason) => return Ok(Some(reason)),
        };
        let Some(replacement) = self.directory.manifest.replacement else { return Ok(None) };
        for member in &members {
            if !self.has_peer_files(member)? {
                return Ok(Some(format!(
                    "{} hasn't loaded this step; install it there",
                    member.host
                )));
            }
        }
        match replacement.step {
            Step::Trust => {
                let client = with_token(self.client.clone(), steps::new_token(self.directory)?);
                Ok(first_failure(&client, "doesn't accept the new admin token").await)
            }
            Step::Switch => {
                let cas = steps::remaining_cas(self.directory, Purpose::Api)?;
                let client =
                    with_token(client(self.directory, cas)?, steps::new_token(self.directory)?);
                Ok(first_failure(&client, "doesn't present its new certificate").await)
            }
            Step::Retire => {
                let key = self.uses_local_key().await?.then(|| self.key_name()).transpose()?;
                // A restart also closes the connections that were opened with the old CA's certificates.
                let has_restarted = |member: &Member<'_>| {
                    member.vitals.uptime_ms < unix_ms().saturating_sub(replacement.prepared_at)
                        && key.as_ref().is_none_or(|key| member.keys.first() == Some(key))
                };
                let running = members.iter().find(|member| !has_restarted(member));
                Ok(running.map(|member| {
                    format!("{} hasn't restarted since it got this step", member.host)
                }))
            }
        }
    }

    /// Returns the members, or why they aren't exactly the directory's nodes. Any other would keep the old secrets.
    async fn members(&self) -> Result<Result<Vec<Member<'d>>, String>, Failure> {
        let nodes = self.client.call(requests::get_cluster()).await?.nodes;
        let mut vitals = self.client.call(requests::list_vitals()).await?;
        let keys = self.client.call(requests::get_keys()).await?.nodes;
        let hosts = &self.directory.manifest.nodes;
        let mut members = Vec::new();
        for one in &nodes {
            let is_own = |host: &&Host| host.with_port(node::PEER_PORT) == one.peer_address;
            let Some(host) = hosts.iter().find(is_own) else {
                return Ok(Err(format!(
                    "the member {} isn't in the directory; remove it with `cluster remove`, or add it with `prepare --from`",
                    one.name
                )));
            };
            let own = vitals.iter_mut().find(|own| own.member.node_id == one.node_id);
            let Some(vitals) = own.and_then(|own| own.vitals.take()) else {
                return Ok(Err(format!(
                    "{host} doesn't respond; start it, or remove it with `cluster remove`"
                )));
            };
            if vitals.peer_certificate_sha256.is_none() {
                return Ok(Err(format!("{host} runs an earlier release; upgrade it first")));
            }
            let keys = keys.iter().find(|own| own.node_id == one.node_id);
            members.push(Member {
                host,
                vitals,
                keys: keys.map(|own| own.keys.clone()).unwrap_or_default(),
            });
        }
        Ok(match hosts.iter().find(|host| members.iter().all(|member| member.host != *host)) {
            Some(host) => Err(format!(
                "{host} isn't a member; start it, or leave it out with `prepare --without`"
            )),
            None => Ok(members),
        })
    }

    fn has_peer_files(&self, member: &Member<'_>) -> Result<bool, Failure> {
        let fingerprint = |one: &CertificateDer<'_>| hex::encode(sha256::digest(one));
        let cas = steps::trusted(self.directory, Purpose::Peer)?;
        let (name, _) = file_names(Purpose::Peer);
        let own = self.directory.nodes[member.host].get(&name);
        let own = own.and_then(|file| chain::parse_certificates(file).ok()).unwrap_or_default();
        Ok(member.vitals.peer_certificate_sha256 == own.first().map(fingerprint)
            && member.vitals.peer_cas_sha256 == Vec::from_iter(cas.iter().map(fingerprint)))
    }

    /// Whether the nodes' key is a file. A key in Vault or KMS can't be taken away, so it isn't replaced.
    pub(super) async fn uses_local_key(&self) -> Result<bool, Failure> {
        Ok(self.client.call(requests::get_keys()).await?.configured.starts_with("local:"))
    }

    /// Returns the name of the directory's key.
    pub(super) fn key_name(&self) -> Result<String, Failure> {
        let key = lines(&self.directory.shared(KEK)?).next().unwrap_or_default();
        let key = Kek::parse(&key).map_err(|error| rejected(error.to_string()))?;
        Ok(Keyring::local(key).sealing_key().to_owned())
    }

    /// Fails if the nodes have a key that the directory lacks, because no step could then be installed.
    pub(super) async fn check_key(&self) -> Result<(), Failure> {
        let configured = self.client.call(requests::get_keys()).await?.configured;
        if !self.uses_local_key().await? || configured == self.key_name()? {
            return Ok(());
        }
        Err(rejected(format!(
            "the nodes use the key {configured}, which isn't the directory's. Install the directory and restart them, \
             or add their key with `prepare --from --kek-file`"
        )))
    }
}

/// Returns a client without a token that trusts only these CAs.
pub(super) fn client(directory: &Directory, cas: Certificates) -> Result<Client, Error> {
    client_builder(&node::urls(&directory.manifest), trust::settings(Some(cas)))?.build()
}

fn with_token(client: Client, file: &Content) -> Client {
    client.with_token(lines(file).next().as_deref().map(String::as_str))
}

/// Sends each node a request, and describes the first that fails.
async fn first_failure(client: &Client, meaning: &str) -> Option<String> {
    for node in client.per_node() {
        if let Err(error) = node.send(requests::get_session()).await {
            return Some(format!("{} {meaning}: {error}", node.urls()[0]));
        }
    }
    None
}
