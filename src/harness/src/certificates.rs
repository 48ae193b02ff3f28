//! The certificates with which the nodes authenticate each other.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

/// The file name of the CA certificate.
pub const CA: &str = "ca.pem";
/// The file name of the nodes' certificate.
pub const CERT: &str = "node.pem";
/// The file name of the nodes' private key.
pub const KEY: &str = "node.key";

/// Writes a new CA, and one certificate for `localhost` and all `hosts`, to a directory. The CA's key is discarded.
///
/// [`KEY`] appears last and atomically, so its presence means that all files are complete.
///
/// # Errors
/// A host isn't a valid name, or a file can't be written.
pub fn generate(directory: &Path, hosts: &[String]) -> io::Result<()> {
    let Issued { ca, certificate, key } = issue(hosts).map_err(io::Error::other)?;
    fs::create_dir_all(directory)?;
    fs::write(directory.join(CA), ca)?;
    fs::write(directory.join(CERT), certificate)?;
    let unfinished = directory.join(format!("{KEY}.new"));
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(&unfinished)?.write_all(key.as_bytes())?;
    fs::rename(unfinished, directory.join(KEY))
}

/// The CA certificate, the nodes' certificate and their key, as PEM.
struct Issued {
    ca: String,
    certificate: String,
    key: String,
}

fn issue(hosts: &[String]) -> Result<Issued, rcgen::Error> {
    let mut ca = parameters(Vec::new())?;
    ca.distinguished_name.push(DnType::CommonName, "peat-gateway local cluster CA");
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let ca_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let ca_pem = ca.self_signed(&ca_key)?.pem();

    let mut names = [&["localhost".to_owned()], hosts].concat();
    names.dedup();
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let certificate = parameters(names)?.signed_by(&key, &Issuer::new(ca, ca_key))?;
    Ok(Issued { ca: ca_pem, certificate: certificate.pem(), key: key.serialize_pem() })
}

/// The validity covers any time that a skewed clock may show in the chaos suite.
fn parameters(names: Vec<String>) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters = CertificateParams::new(names)?;
    parameters.not_before = rcgen::date_time_ymd(2000, 1, 1);
    parameters.not_after = rcgen::date_time_ymd(2100, 1, 1);
    Ok(parameters)
}
