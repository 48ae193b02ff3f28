//! How each step changes the secrets of a directory. `derive` then issues the certificates that follow from them.

use rustls::pki_types::CertificateDer;

use crate::Failure;
use crate::pki::chain::{self, Certificates};
use crate::pki::{Ca, Purpose};
use crate::prepare::certificates::{bundle_name, ca_key_name};
use crate::prepare::directory::{
    ADMIN_TOKEN, CLUSTER_TOKEN, Content, Directory, REPLACEMENT_PREFIX, content, from_lines, lines,
};
use crate::prepare::{rejected, secrets};

const PURPOSES: [Purpose; 2] = [Purpose::Api, Purpose::Peer];

/// Returns the name under which a secret waits for its step.
fn next(name: &str) -> String {
    format!("{REPLACEMENT_PREFIX}new-{name}")
}

/// Returns the name under which an old secret is kept, to show that it is rejected.
fn old(name: &str) -> String {
    format!("{REPLACEMENT_PREFIX}old-{name}")
}

/// Generates the new secrets, except for the key. Nothing that is in use stops working.
pub(super) fn trust(directory: &mut Directory) -> Result<(), Failure> {
    for purpose in PURPOSES {
        let Some(key) = directory.files.get(&ca_key_name(purpose)) else { continue };
        let mut bundle = trusted(directory, purpose)?;
        let current = chain::parse_key(key).and_then(|key| Ca::load(&bundle, &key));
        let current =
            current.map_err(|error| unusable(directory, &ca_key_name(purpose), &error))?;
        // An interrupted replacement that was restored from a backup has left a further generated CA.
        let is_generated = |one: &&CertificateDer<'_>| current.is_issuer_of(one);
        let replaced = Vec::from_iter(bundle.iter().filter(is_generated).cloned());
        let (ca, files) = Ca::generate(purpose).map_err(|error| rejected(error.to_string()))?;
        bundle.push(ca.certificate().clone());
        directory.share(&bundle_name(purpose), &content(chain::to_pem(&bundle)));
        directory.files.insert(old(&bundle_name(purpose)), content(chain::to_pem(&replaced)));
        directory.files.insert(next(&ca_key_name(purpose)), content(files.key));
    }
    secrets::generate_recovery_file(directory, &next(""))?;
    directory.share(CLUSTER_TOKEN, &secrets::generate()?);

    // Clients use the first line, so that stays until the nodes accept the new token.
    let tokens = directory.shared(ADMIN_TOKEN)?;
    let token = secrets::generate()?;
    directory.share(ADMIN_TOKEN, &join(&tokens, &token));
    directory.files.insert(old(ADMIN_TOKEN), tokens);
    directory.files.insert(next(ADMIN_TOKEN), token);
    Ok(())
}

/// Lets the new CAs issue the certificates, and clients use the new token.
pub(super) fn switch(directory: &mut Directory) -> Result<(), Failure> {
    for name in PURPOSES.map(ca_key_name) {
        if let Some(key) = directory.files.remove(&next(&name)) {
            directory.files.insert(name, key);
        }
    }
    let tokens = join(new_token(directory)?, old_tokens(directory)?);
    directory.share(ADMIN_TOKEN, &tokens);
    Ok(())
}

/// Removes the old CAs and tokens from the nodes.
pub(super) fn retire(directory: &mut Directory) -> Result<(), Failure> {
    for purpose in PURPOSES {
        let bundle = remaining_cas(directory, purpose)?;
        directory.share(&bundle_name(purpose), &content(chain::to_pem(&bundle)));
    }
    let token = new_token(directory)?.clone();
    directory.share(ADMIN_TOKEN, &token);
    Ok(())
}

/// Ends the replacement.
pub(super) fn forget(directory: &mut Directory) {
    directory.manifest.replacement = None;
    directory.files.retain(|name, _| !name.starts_with(REPLACEMENT_PREFIX));
}

/// Whether the CA for this purpose was generated, and so is replaced.
pub(super) fn replaces_ca(directory: &Directory, purpose: Purpose) -> bool {
    directory.files.contains_key(&old(&bundle_name(purpose)))
}

pub(super) fn trusted(directory: &Directory, purpose: Purpose) -> Result<Certificates, Failure> {
    let name = bundle_name(purpose);
    chain::parse_certificates(&directory.shared(&name)?)
        .map_err(|error| unusable(directory, &name, &error))
}

/// Returns the generated CAs that are being replaced.
pub(super) fn old_cas(directory: &Directory, purpose: Purpose) -> Result<Certificates, Failure> {
    let name = old(&bundle_name(purpose));
    let Some(file) = directory.files.get(&name) else { return Ok(Vec::new()) };
    chain::parse_certificates(file).map_err(|error| unusable(directory, &name, &error))
}

/// Returns the CAs that are trusted at the end.
pub(super) fn remaining_cas(
    directory: &Directory,
    purpose: Purpose,
) -> Result<Certificates, Failure> {
    let old = old_cas(directory, purpose)?;
    let mut bundle = trusted(directory, purpose)?;
    bundle.retain(|one| !old.contains(one));
    Ok(bundle)
}

pub(super) fn new_token(directory: &Directory) -> Result<&Content, Failure> {
    kept(directory, &next(ADMIN_TOKEN))
}

pub(super) fn old_tokens(directory: &Directory) -> Result<&Content, Failure> {
    kept(directory, &old(ADMIN_TOKEN))
}

fn kept<'d>(directory: &'d Directory, name: &str) -> Result<&'d Content, Failure> {
    directory.files.get(name).ok_or_else(|| unusable(directory, name, &"it is missing"))
}

fn join(first: &Content, second: &Content) -> Content {
    from_lines(&Vec::from_iter(lines(first).chain(lines(second))))
}

fn unusable(directory: &Directory, name: &str, reason: &dyn std::fmt::Display) -> Failure {
    rejected(format!("could not use {}: {reason}", directory.path.join(name).display()))
}
