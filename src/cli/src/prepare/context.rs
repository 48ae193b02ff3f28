//! The operator's context for a prepared cluster.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;

use peat_gateway_config::Process;
use peat_gateway_crypto::sha256;
use peat_gateway_host::private_file;

use super::certificates::bundle_name;
use super::directory::{ADMIN_TOKEN, Directory};
use super::{node, rejected};
use crate::connection_text::parse_token;
use crate::pki::Purpose;
use crate::saved_contexts::{self, Contexts};
use crate::stored_sessions::StoredSessions;
use crate::{Exit, Failure};

/// Returns the saved contexts, unless the name belongs to another cluster's.
pub(super) fn read(new: &Directory, previous: Option<&Directory>) -> Result<Contexts, Failure> {
    let all = Contexts::read(&Process)?;
    let name = &new.manifest.context;
    let Some(existing) = all.contexts.get(name) else { return Ok(all) };
    let has_token = |directory: &Directory| {
        let tokens = directory.files.get(ADMIN_TOKEN).map(|file| String::from_utf8_lossy(file));
        let saved = existing.token.as_deref();
        tokens.is_some_and(|tokens| tokens.lines().any(|token| Some(token.trim()) == saved))
    };
    // `login` has removed the token from such a context.
    let has_node = |directory: &Directory| {
        existing.token.is_none()
            && node::urls(&directory.manifest).into_iter().any(|url| existing.covers(&[url]))
    };
    if [new].into_iter().chain(previous).any(|one| has_token(one) || has_node(one)) {
        return Ok(all);
    }
    Err(rejected(format!(
        "the context {name:?} already exists with other credentials, and is never overwritten. To add nodes to a \
         cluster, pass --from with its directory. Otherwise pass --context NAME or --no-context, or run \
         `peat-gateway context delete {name}`"
    )))
}

/// Saves the context. Like `context set`, this makes only the first context the current one.
pub(super) fn save(mut all: Contexts, new: &Directory) -> Result<(), Failure> {
    // The prepared directory belongs offline, so the context gets its own copy of the CAs.
    let cas = &new.files[&bundle_name(Purpose::Api)];
    let directory = saved_contexts::directory(&Process)?;
    let ca = directory.join(format!("ca-{:.16}.pem", hex::encode(sha256::digest(cas))));
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&directory);
    created.and_then(|()| private_file::replace(&ca, cas)).map_err(|error| {
        Failure::new(Exit::Failed, format!("could not write {}: {error}", ca.display()))
    })?;
    let name = &new.manifest.context;
    if all.contexts.is_empty() {
        all.current = Some(name.clone());
    }
    let token = parse_token(&String::from_utf8_lossy(&new.files[ADMIN_TOKEN]))?;
    let uses_sessions = all.contexts.get(name).is_some_and(|existing| existing.token.is_none());
    let context = all.contexts.entry(name.clone()).or_default();
    let urls = node::urls(&new.manifest);
    if uses_sessions {
        extend_session(&context.urls, &urls)?;
    } else {
        context.token = Some(token.expose().to_owned());
    }
    context.urls = urls;
    context.ca = Some(ca);
    all.write(&Process)
}

/// Keeps the operator signed in when nodes are added.
fn extend_session(previous: &[String], new: &[String]) -> io::Result<()> {
    let parse = |urls: &[String]| Vec::from_iter(urls.iter().filter_map(|url| url.parse().ok()));
    let sessions = StoredSessions::read(&Process);
    let Some(token) = sessions.token(&parse(previous)) else { return Ok(()) };
    sessions.insert(&parse(new), token.expose())
}
