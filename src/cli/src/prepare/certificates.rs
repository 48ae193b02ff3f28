//! Chooses or issues each node's certificates.
//!
//! A node gets the first of these that exists: a `--cert` that names it, a new certificate from `--ca-key`, a new one
//! from the generated CA unless another CA issued its previous one, and its previous one. Whatever the source, the
//! certificate is verified against the CAs that the other nodes and the clients trust.

use std::path::{Path, PathBuf};

use clap::Args;
use peat_gateway_config::path_argument;
use rustls::pki_types::PrivateKeyDer;
use time::{Duration, OffsetDateTime};

use super::directory::{self, Directory, content};
use super::host::Host;
use super::{invalid, rejected};
use crate::Failure;
use crate::pki::chain::{self, Certificates, Identity, Verified};
use crate::pki::{self, Ca, Purpose};

const HEADING: &str = "Existing CA or certificates";
/// The default lifetime of the API's certificates. Apple's systems reject more than 825 days, even from a private CA
/// (support.apple.com/103769), and a certificate is backdated.
pub(super) const API_LIFETIME: Duration = Duration::days(824);

/// The options that supply a CA or certificates.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct Options {
    /// File with the certificate of the CA for the HTTP API, and any intermediates; by default, one is generated
    #[arg(long, help_heading = HEADING, value_name = "FILE", value_parser = path_argument())]
    ca: Option<PathBuf>,
    /// File with the key of a CA in --ca, which issues the certificates; it isn't copied
    #[arg(long, help_heading = HEADING, value_name = "FILE", value_parser = path_argument())]
    ca_key: Option<PathBuf>,
    /// File with a certificate for the nodes that it names; can be repeated
    #[arg(long, help_heading = HEADING, value_name = "FILE", value_parser = path_argument())]
    cert: Vec<PathBuf>,
    /// File with the key of the --cert in the same position; can be repeated
    #[arg(long, help_heading = HEADING, value_name = "FILE", value_parser = path_argument())]
    key: Vec<PathBuf>,
    /// Also use these between the nodes, instead of a generated CA. Whoever has a client certificate from that CA can
    /// then connect as a node
    #[arg(long, help_heading = HEADING)]
    for_peers: bool,
    /// Use these only for the HTTP API, even if the nodes of an existing cluster have no generated CA
    #[arg(long, help_heading = HEADING, conflicts_with = "for_peers")]
    api_only: bool,
}

impl Options {
    /// Whether the options also apply between the nodes. A company's CA certifies far more than nodes, so that must be
    /// asked for, unless running nodes already trust such a CA.
    fn applies_to_peers(&self, previous: Option<&Directory>, is_adopted: bool) -> bool {
        let has_own_ca = previous.map_or(is_adopted, |previous| {
            !previous.files.contains_key(&ca_key_name(Purpose::Peer))
        });
        self.for_peers || (has_own_ca && !self.is_api_only(previous))
    }

    fn is_api_only(&self, previous: Option<&Directory>) -> bool {
        let was_chosen = previous.is_some_and(|previous| previous.manifest.api_only);
        self.api_only || (was_chosen && !self.for_peers)
    }
}

/// The content of the options' files.
#[derive(Default)]
struct Given {
    cas: Certificates,
    ca_key: Option<(PathBuf, PrivateKeyDer<'static>)>,
    identities: Vec<(PathBuf, Identity)>,
}

/// Adds the CAs and every node's certificates to `new`, and returns when the first of them expires. `is_adopted` is
/// whether the nodes already run with a configuration that was written by hand.
pub(super) fn add(
    options: &Options,
    previous: Option<&Directory>,
    is_adopted: bool,
    new: &mut Directory,
) -> Result<OffsetDateTime, Failure> {
    let given = Given::read(options, &new.manifest.nodes)?;
    if previous.is_none() {
        check_complete(options)?;
    }
    new.manifest.api_only = options.is_api_only(previous);
    let nothing = Given::default();
    let for_peers = if options.applies_to_peers(previous, is_adopted) { &given } else { &nothing };
    let api = Source::new(Purpose::Api, &given, previous, new)?.add_to_nodes(new)?;
    let peer = Source::new(Purpose::Peer, for_peers, previous, new)?.add_to_nodes(new)?;
    Ok(api.min(peer))
}

fn check_complete(options: &Options) -> Result<(), Failure> {
    let has_keys = options.ca_key.is_some() || !options.cert.is_empty();
    if options.ca.is_some() && !has_keys {
        return Err(invalid("--ca needs --ca-key to issue certificates, or --cert and --key"));
    }
    if options.ca.is_none() && (has_keys || options.api_only || options.for_peers) {
        return Err(invalid(
            "--ca-key, --cert, --for-peers and --api-only need the CA's certificate: --ca FILE",
        ));
    }
    Ok(())
}

impl Given {
    fn read(options: &Options, hosts: &[Host]) -> Result<Self, Failure> {
        if options.cert.len() != options.key.len() {
            return Err(invalid("specify one --key for each --cert, in the same order"));
        }
        let mut given = Self::default();
        if let Some(path) = &options.ca {
            given.cas = parse_file(path, chain::parse_certificates)?;
        }
        if let Some(path) = &options.ca_key {
            given.ca_key = Some((path.clone(), parse_file(path, chain::parse_key)?));
        }
        for (path, key_path) in options.cert.iter().zip(&options.key) {
            let certificates = parse_file(path, chain::parse_certificates)?;
            let key = parse_file(key_path, chain::parse_key)?;
            let identity = Identity::new(certificates, key).map_err(|error| {
                let key_path = key_path.display();
                rejected(format!("could not use {} with {key_path}: {error}", path.display()))
            })?;
            if !hosts.iter().any(|host| identity.covers(host.as_str())) {
                return Err(unusable(
                    path,
                    "none of its subject alternative names is a node's host",
                ));
            }
            given.identities.push((path.clone(), identity));
        }
        Ok(given)
    }
}

/// Where the certificates for one purpose come from.
struct Source<'a> {
    purpose: Purpose,
    given: &'a Given,
    previous: Option<&'a Directory>,
    trusted: Certificates,
    /// The trusted CAs, and the given ones.
    known: Certificates,
    given_ca: Option<Ca>,
    generated_ca: Option<Ca>,
}

impl<'a> Source<'a> {
    /// Determines the CAs, and adds their files to `new`.
    fn new(
        purpose: Purpose,
        given: &'a Given,
        previous: Option<&'a Directory>,
        new: &mut Directory,
    ) -> Result<Self, Failure> {
        let bundle_name = bundle_name(purpose);
        let key_name = ca_key_name(purpose);
        let mut trusted = Certificates::new();
        let mut generated_ca = None;
        if let Some(previous) = previous {
            trusted = chain::parse_certificates(&previous.shared(&bundle_name)?)
                .map_err(|error| unusable(&previous.path.join(&bundle_name), error))?;
            if let Some(file) = previous.files.get(&key_name) {
                let ca = chain::parse_key(file).and_then(|key| Ca::load(&trusted, &key));
                let ca = ca.map_err(|error| unusable(&previous.path.join(&key_name), error))?;
                generated_ca = Some(ca);
                new.files.insert(key_name, file.clone());
            }
        } else if given.cas.is_empty() {
            let (ca, files) = Ca::generate(purpose).map_err(|error| rejected(error.to_string()))?;
            trusted.push(ca.certificate().clone());
            generated_ca = Some(ca);
            new.files.insert(key_name, content(files.key));
        }
        let mut known = trusted.clone();
        known.extend(given.cas.iter().filter(|ca| !trusted.contains(ca)).cloned());
        // Running nodes would reject a peer with a certificate from a CA that they don't have yet.
        if previous.is_none() || purpose == Purpose::Api {
            trusted.clone_from(&known);
        }
        let load = |(path, key): &(PathBuf, PrivateKeyDer<'_>)| {
            Ca::load(&known, key).map_err(|error| unusable(path, error))
        };
        let given_ca = given.ca_key.as_ref().map(load).transpose()?;
        new.files.insert(bundle_name, content(chain::to_pem(&trusted)));
        Ok(Self { purpose, given, previous, trusted, known, given_ca, generated_ca })
    }

    fn add_to_nodes(&self, new: &mut Directory) -> Result<OffsetDateTime, Failure> {
        let manifest = &new.manifest;
        let lifetime = manifest.valid_for_secs.map(|secs| Duration::seconds_f64(secs as f64));
        let lifetime = lifetime.or_else(|| (self.purpose == Purpose::Api).then_some(API_LIFETIME));
        let mut expiries = Vec::new();
        for host in &manifest.nodes {
            let mut names = vec![host.to_string()];
            if self.purpose == Purpose::Api {
                let others = manifest.api_names.iter().filter(|name| *name != host);
                names.extend(others.map(Host::to_string));
            }
            let verified = self.for_node(host, &names, lifetime)?;
            let files = new.nodes.entry(host.clone()).or_default();
            let (certificate_name, key_name) = file_names(self.purpose);
            files.insert(certificate_name, content(verified.chain));
            files.insert(key_name, content(verified.key.as_bytes()));
            files.insert(bundle_name(self.purpose), content(chain::to_pem(&self.trusted)));
            expiries.push(verified.expires);
        }
        Ok(expiries.into_iter().min().expect("a cluster has a node"))
    }

    fn for_node(
        &self,
        host: &Host,
        names: &[String],
        lifetime: Option<Duration>,
    ) -> Result<Verified, Failure> {
        let mut first_failure = None;
        for (path, identity) in &self.given.identities {
            if identity.covers(host.as_str()) {
                match self.verify(identity, names) {
                    Ok(verified) => return Ok(verified),
                    Err(error) => {
                        let action = format!("use {} as", path.display());
                        first_failure.get_or_insert_with(|| self.failure(&action, host, &error));
                    }
                }
            }
        }
        if let Some(failure) = first_failure {
            return Err(failure);
        }
        let old = self.previous_identity(host);
        let is_own = |ca: &&Ca| old.as_ref().is_none_or(|old| ca.is_issuer_of(old.leaf()));
        let generated_ca = self.generated_ca.as_ref().filter(is_own);
        if let Some(ca) = self.given_ca.as_ref().or(generated_ca) {
            let issued = self.issue(ca, names, lifetime);
            return issued.map_err(|error| self.failure("issue", host, &error));
        }
        let old = old.ok_or_else(|| {
            invalid(format!(
                "no certificate names {host}; pass --cert and --key for it, or --ca-key"
            ))
        })?;
        self.verify(&old, names).map_err(|error| {
            let failure = self.failure("keep", host, &error);
            rejected(format!("{}; pass --cert and --key for it, or --ca-key", failure.message()))
        })
    }

    fn previous_identity(&self, host: &Host) -> Option<Identity> {
        let files = self.previous?.nodes.get(host)?;
        let (certificate_name, key_name) = file_names(self.purpose);
        Identity::parse(files.get(&certificate_name)?, files.get(&key_name)?).ok()
    }

    fn issue(
        &self,
        ca: &Ca,
        names: &[String],
        lifetime: Option<Duration>,
    ) -> Result<Verified, pki::Error> {
        let mut expires = chain::ca_expires(ca.certificate(), &self.known)?;
        if let Some(end) = lifetime.and_then(|one| OffsetDateTime::now_utc().checked_add(one)) {
            expires = expires.min(end);
        }
        let pair = ca.issue(self.purpose, names, expires)?;
        self.verify(&Identity::parse(pair.certificate.as_bytes(), pair.key.as_bytes())?, names)
    }

    fn verify(&self, identity: &Identity, names: &[String]) -> Result<Verified, pki::Error> {
        identity.verify(self.purpose, names, &self.trusted, &self.known)
    }

    fn failure(&self, action: &str, host: &Host, error: &pki::Error) -> Failure {
        let is_peer = self.purpose == Purpose::Peer;
        let advice = match error {
            pki::Error::MissingUsage("clientAuth") => {
                "; nodes need it to connect to each other. Pass --api-only instead of --for-peers to generate their certificates"
            }
            pki::Error::Untrusted if is_peer && self.previous.is_some() => {
                "; the running nodes trust only peer-ca.pem. Pass --api-only, or first rotate the CA as in \
                 docs/reference/by-hand/certificates.md"
            }
            _ => "",
        };
        let kind = if is_peer { "peer" } else { "API" };
        rejected(format!("could not {action} the {kind} certificate of {host}: {error}{advice}"))
    }
}

/// Returns the name of the file with the trusted CAs.
pub(super) fn bundle_name(purpose: Purpose) -> String {
    format!("{}-ca.pem", purpose.name())
}

/// Returns the name of the file with a generated CA's key.
pub(super) fn ca_key_name(purpose: Purpose) -> String {
    format!("{}-ca.key", purpose.name())
}

/// Returns the names of a node's certificate and key.
pub(super) fn file_names(purpose: Purpose) -> (String, String) {
    (format!("{}.pem", purpose.name()), format!("{}.key", purpose.name()))
}

fn parse_file<T>(path: &Path, parse: fn(&[u8]) -> Result<T, pki::Error>) -> Result<T, Failure> {
    parse(&directory::read(path)?).map_err(|error| unusable(path, error))
}

fn unusable(path: &Path, reason: impl std::fmt::Display) -> Failure {
    rejected(format!("could not use {}: {reason}", path.display()))
}
