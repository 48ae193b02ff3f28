//! Keeps an organization from writing to another one's Kafka or MQTT topic or Redis stream.
//!
//! The other sink types need no check. NATS subjects and file paths begin with the organization, and Postgres rows are
//! keyed by it.

use peat_gateway_cdc::sinks::{Channel, NodeSettings, Settings, have_common_server};
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query;

use crate::access::{Operation, Resource};
use crate::store::Store;
use crate::{Call, Error, Kind};

/// Rejects a destination that belongs to another organization or to the platform. A platform administrator may share
/// one, and an organization keeps those that it already writes to.
pub(crate) async fn require_own(
    store: &Store,
    node: &NodeSettings,
    call: &Call,
    org: Option<&OrgId>,
    settings: &Settings,
) -> Result<(), Error> {
    let Some(org) = org else { return Ok(()) };
    let Some(wanted) = settings.channel(org, node) else { return Ok(()) };
    if call.caller.may(Operation::ReachInside, Resource::Platform) {
        return Ok(());
    }
    let snapshot = store.read_linearizable(call.consistency.min_index).await?;
    let sinks = query::all_sinks(snapshot.reader())?.into_iter();
    let forwardings = query::forwardings(snapshot.reader())?.into_iter();
    let stored = sinks
        .map(|sink| (Some(sink.org_id), sink.sink_type))
        .chain(forwardings.map(|one| (one.org_id, one.settings.sink_type)));
    let mut foreign = Vec::new();
    for (owner, kind) in stored {
        let writer = OrgId::from_trusted(chain_name(owner.as_ref()));
        let channel = Settings::read(&kind).ok().and_then(|one| one.channel(&writer, node));
        match channel {
            Some(channel) if owner.as_ref() != Some(org) => foreign.push(channel),
            Some(channel) if channel == wanted => return Ok(()),
            _ => {}
        }
    }
    let others = query::organizations(snapshot.reader(), None, usize::MAX)?.into_iter();
    drop(snapshot);
    let others = others.filter(|other| other.org_id != *org);
    foreign.extend(others.filter_map(|other| Channel::reserved_for(&other.org_id, node)));
    foreign.retain(|channel| channel.overlaps(&wanted));
    if foreign.is_empty() {
        return Ok(());
    }
    let ours = wanted.servers.iter().cloned().collect();
    let theirs = foreign.into_iter().flat_map(|channel| channel.servers).collect();
    if !have_common_server(&ours, &theirs).await {
        return Ok(());
    }
    let detail = format!(
        "cannot write to {wanted}: it may belong to another organization on the same servers; choose a name \
         that begins with '{org}' and a separator, or ask a platform administrator to save the destination"
    );
    Err(Error::new(Kind::Forbidden, "destination_taken", detail))
}
