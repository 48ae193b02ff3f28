//! Validates the addresses that the leader dials for a formation.

use peat_gateway_net::guard::{Fallback, Guard, Policy, spells_local};
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::query;

use super::Formations;
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error};

impl Formations {
    /// Returns the current outbound policy.
    pub fn outbound_policy(&self) -> Policy {
        self.outbound.get()
    }

    /// Returns the guard for the addresses of an organization's static peers.
    pub fn static_peer_guard(&self, org: &OrgId) -> Guard {
        self.outbound_policy().guard(org.as_str(), Fallback::NoHiddenLocal)
    }

    /// Applies the outbound policy to the peers that the formation doesn't have yet.
    pub(super) async fn authorize_static_peers(
        &self,
        call: &Call,
        org: &OrgId,
        app: &AppId,
        peers: &[String],
    ) -> Result<(), Error> {
        if peers.is_empty() {
            return Ok(());
        }
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        let present = query::formation(snapshot.reader(), org, app)?;
        let present = present.map(|formation| formation.static_peers).unwrap_or_default();
        let guard = self.static_peer_guard(org);
        for (at, peer) in peers.iter().enumerate().filter(|(_, peer)| !present.contains(peer)) {
            let (host, port) = address(at, peer)?;
            guard.check(host, port).map_err(|denied| invalid(at, &denied.to_string()))?;
            if !self.outbound_policy().is_set() && spells_local(host) {
                let resource = Resource::Organization(org.as_str());
                authorize(&call.caller, Operation::ReachInside, resource).map_err(
                    |mut error| {
                        error.detail =
                            format!("{host} is on the gateway's own machine or link; {error}");
                        error
                    },
                )?;
            }
        }
        Ok(())
    }
}

/// Validates the format `host:port` or `name@host:port`. `apply` checks counts and lengths.
pub(super) fn check_static_peers(peers: &[String]) -> Result<(), Error> {
    peers.iter().enumerate().try_for_each(|(at, peer)| address(at, peer).map(drop))
}

fn address(at: usize, peer: &str) -> Result<(&str, u16), Error> {
    let address = peer.split_once('@').map_or(peer, |(_, address)| address);
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    parts
        .filter(|(host, port)| !host.is_empty() && !host.contains(char::is_whitespace) && *port > 0)
        .ok_or_else(|| invalid(at, "a static peer must be 'host:port' or 'name@host:port'"))
}

fn invalid(at: usize, detail: &str) -> Error {
    Error::field("invalid_static_peers", &format!("/static_peers/{at}"), detail)
}
