//! Limits in-flight handshakes, so that unauthenticated peers at one address can't lock out all others.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};

use iroh::EndpointId;
use iroh::endpoint::{Incoming, IncomingAddr};
use tokio::task::Id;

/// Maximum number of concurrent handshakes. Further peers wait until one completes.
pub const HANDSHAKES_MAX: usize = 64;
/// Maximum number of concurrent handshakes from one address or one IPv6 /64. A further peer waits a few
/// seconds for a slot, and then has to dial again.
pub const HANDSHAKES_PER_ADDRESS_MAX: usize = 16;

/// Identifies a peer for the purpose of limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The peer's address, until QUIC has authenticated it.
    Address(IpAddr),
    /// The peer's key, for a connection that a shared endpoint has routed.
    Key(EndpointId),
}

/// The in-flight handshakes, each with its source.
#[derive(Debug)]
pub(crate) struct HandshakeSlots {
    taken: HashMap<Id, Source>,
    total_max: usize,
    per_source_max: usize,
}

impl HandshakeSlots {
    pub(crate) fn new(total_max: usize, per_source_max: usize) -> Self {
        Self { taken: HashMap::new(), total_max, per_source_max }
    }

    pub(crate) fn has_capacity(&self) -> bool {
        self.taken.len() < self.total_max
    }

    pub(crate) fn has_capacity_for(&self, source: Source) -> bool {
        self.count(source) < self.per_source_max
    }

    fn count(&self, source: Source) -> usize {
        self.taken.values().filter(|taken| **taken == source).count()
    }

    /// Returns the connection and its address if the peer may start its handshake. Otherwise the peer is
    /// ignored or required to validate its address, and retries on its own for a while.
    pub(crate) fn admit(&self, incoming: Incoming) -> Option<(Incoming, Source)> {
        let address = match incoming.remote_addr() {
            IncomingAddr::Ip(address) => network(address.ip()),
            // There are neither relays nor other transports here.
            _ => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        };
        let from_address = self.count(Source::Address(address));
        // Once half of the slots are in use, a peer must first validate its address.
        let is_crowded =
            self.taken.len() >= self.total_max / 2 || from_address >= self.per_source_max / 2;
        if is_crowded && !incoming.remote_addr_validated() {
            // A retry fails only if the address is already validated.
            drop(incoming.retry());
            return None;
        }
        if from_address >= self.per_source_max {
            incoming.ignore();
            return None;
        }
        Some((incoming, Source::Address(address)))
    }

    pub(crate) fn take(&mut self, handshake: Id, source: Source) {
        self.taken.insert(handshake, source);
    }

    pub(crate) fn free(&mut self, handshake: Id) {
        self.taken.remove(&handshake);
    }
}

/// Returns the address that limits apply to. For IPv6 this is the /64, because one host controls all of it.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            IpAddr::V6(Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0))
        }
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_one_network_count_as_one() {
        let same = |a: &str, b: &str| network(a.parse().unwrap()) == network(b.parse().unwrap());
        assert!(same("2001:db8::1", "2001:db8::ffff:1"));
        assert!(!same("2001:db8::1", "2001:db8:0:1::1"));
        assert!(same("::ffff:192.0.2.1", "192.0.2.1"));
        assert!(!same("192.0.2.1", "192.0.2.2"));
    }
}
