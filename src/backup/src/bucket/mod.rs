//! Encrypted snapshots in an S3-compatible bucket.
//!
//! ```text
//!   a view ──► encrypted ──► multipart upload ──► downloaded, decrypted and verified ──► the oldest are deleted
//! ```
//!
//! Nothing is written to the node's disk, so a backup also works while that disk is full.

mod client;
pub(super) mod files;

use std::io::{self, Read};
use std::sync::Arc;

use object_store::ObjectMeta;
use peat_gateway_cluster::backup;
use peat_gateway_config::BucketUrl;
use peat_gateway_host::blocking::block_on;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_keys::Keyring;
use peat_gateway_keys::ring::sealed_with;
use peat_gateway_keys::stream::{Encryptor, Header};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::encryption::{ENCRYPTED_EXTENSION, decrypt};
use super::error::SaveError;
use super::names::{Name, OwnFiles};
use super::retention::{MARKS_FOLDER, marked_names};
use super::save::{Job, Saved};
use super::side_files::SideFiles;
use super::{BackupFile, choice};
use client::Client;

/// Returns the job's node's snapshots, ordered by index. Blocks.
pub(super) fn list(url: &BucketUrl, job: &Job) -> io::Result<Vec<BackupFile>> {
    own_objects(&Client::new(url, job.stop.clone())?, &job.own_files())
}

fn own_objects(client: &Client, own: &OwnFiles) -> io::Result<Vec<BackupFile>> {
    objects(client, |name| own.index_in(name))
}

/// Returns the encrypted snapshots for whose name `index_in` returns an index, ordered by name.
fn objects(client: &Client, index_in: impl Fn(&str) -> Option<u64>) -> io::Result<Vec<BackupFile>> {
    let describe = |object: &ObjectMeta| {
        let name = object.location.filename()?;
        let index = index_in(name.strip_suffix(ENCRYPTED_EXTENSION)?)?;
        let saved_at = object.last_modified.timestamp_millis();
        Some(BackupFile { name: name.to_owned(), index, bytes: object.size, saved_at })
    };
    Ok(client.list()?.iter().filter_map(describe).collect())
}

/// Saves a snapshot, and returns it with the snapshots that remain. Blocks.
pub(super) fn save(
    url: &BucketUrl,
    keyring: &Keyring,
    job: Job,
) -> io::Result<(Saved, Vec<BackupFile>)> {
    let settings = job
        .settings
        .as_ref()
        .ok_or_else(|| io::Error::other("the cluster is not initialized yet"))?;
    if !keyring.activate(&settings.key_check) {
        let active = sealed_with(&settings.key_check).unwrap_or_default();
        return Err(io::Error::other(format!(
            "the cluster's secrets are encrypted with {active}, which isn't a configured key, so the backup couldn't \
             be restored elsewhere; run `peat-gateway keys rotate`"
        )));
    }
    let client = Client::new(url, job.stop.clone())?;
    let own = job.own_files();
    let mut snapshots = own_objects(&client, &own)?;
    let name = job.start(&snapshots, ENCRYPTED_EXTENSION)?;
    let retention = Arc::clone(&job.retention);
    let index = job.index;
    let verify = || {
        let snapshot = decrypt(client.download(&name)?, keyring)?;
        match backup::inspect_stream(snapshot, &mut |_| {}).map_err(io::Error::other)? {
            found if found.applied_index == index => Ok(found.bytes),
            _ => Err(io::Error::other("it has an unexpected index")),
        }
    };
    // If the state hasn't changed, a failed upload must not replace the good one.
    if !(snapshots.iter().any(|one| one.name == name) && verify().is_ok()) {
        let generating = Box::pin(Header::generate(keyring, settings.seal_domain));
        let (header, key) = block_on(&Handle::current(), generating)?.map_err(io::Error::other)?;
        client.upload(&name, |to| {
            let mut encryptor = Encryptor::new(to, &header, key)?;
            (job.write)(&mut encryptor).map_err(io::Error::other)?;
            encryptor.finish()
        })?;
        if let Err(error) = verify() {
            // It would count toward the retention, and a restore would choose it.
            drop(client.delete(&name));
            return Err(io::Error::other(format!(
                "the snapshot that was just uploaded can't be read back: {error}"
            )));
        }
        snapshots = own_objects(&client, &own)?;
    }
    let newest = snapshots.iter_mut().find(|one| one.name == name);
    let newest = newest.ok_or_else(|| {
        io::Error::other("the server doesn't list the snapshot that was just uploaded")
    })?;
    newest.saved_at = unix_ms().cast_signed();
    let saved = newest.clone();
    let expired = retention.timeline().expire(&snapshots, &saved, job.keep);
    let deleted = expired.iter().try_for_each(|old| {
        client.delete(&old.name).map_err(|source| SaveError::DeleteObject {
            name: old.name.clone(),
            url: url.to_string(),
            source,
        })?;
        snapshots.retain(|one| one.name != old.name);
        Ok(())
    });
    let removed = deleted.map(|()| expired.len());
    Ok((Saved { path: format!("{url}/{name}").into(), bytes: saved.bytes, removed }, snapshots))
}

/// Passes `read` the name and content of the backup at a URL, or of the newest one under a prefix. Blocks.
pub(super) fn open<T>(
    url: &BucketUrl,
    read: impl FnOnce(&str, &mut dyn Read) -> io::Result<T>,
) -> io::Result<T> {
    let mut prefix = url.clone();
    let mut name = None;
    if url.path.ends_with(ENCRYPTED_EXTENSION) {
        let (folder, last) = url.path.rsplit_once('/').unwrap_or(("", &url.path));
        prefix.path = folder.to_owned();
        name = Some(last.to_owned());
    }
    let client = Client::new(&prefix, CancellationToken::new())?;
    let name = match name {
        Some(name) => name,
        None => {
            let marked = marked_names(&SideFiles::in_bucket(prefix, MARKS_FOLDER))?;
            let backups = objects(&client, |name| Some(Name::parse(name)?.index))?;
            choice::newest(&backups, &marked)?.name.clone()
        }
    };
    read(&name, &mut client.download(&name)?)
}
