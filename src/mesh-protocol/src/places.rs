//! Limits on handshakes under way: strangers of one address must not keep everybody else out.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};

use iroh::endpoint::{Incoming, IncomingAddr};
use tokio::task::Id;

/// How many peers may be in their handshake at once; further ones wait until one is done.
pub const HANDSHAKES_MAX: usize = 64;
/// Most concurrent handshakes from one address, or from one IPv6 /64. A further peer waits some
/// seconds for a place, and otherwise has to dial again.
pub const HANDSHAKES_PER_ADDRESS_MAX: usize = 16;

/// The handshakes under way, each with the address of its peer.
#[derive(Debug, Default)]
pub(crate) struct Places {
    taken: HashMap<Id, IpAddr>,
}

impl Places {
    pub(crate) fn are_left(&self) -> bool {
        self.taken.len() < HANDSHAKES_MAX
    }

    /// Returns a peer that may begin its handshake, with the peer's address. Any other peer is
    /// ignored or asked to validate its address, and retries by itself for a while.
    pub(crate) fn let_in(&self, incoming: Incoming) -> Option<(Incoming, IpAddr)> {
        let address = match incoming.remote_addr() {
            IncomingAddr::Ip(address) => network(address.ip()),
            // There are neither relays nor other transports here.
            _ => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        };
        let alike = self.taken.values().filter(|taken| **taken == address).count();
        // With half of the places taken, a peer must first validate its address.
        let is_crowded =
            self.taken.len() >= HANDSHAKES_MAX / 2 || alike >= HANDSHAKES_PER_ADDRESS_MAX / 2;
        if is_crowded && !incoming.remote_addr_validated() {
            // A retry fails only where the address is already validated.
            drop(incoming.retry());
            return None;
        }
        if alike >= HANDSHAKES_PER_ADDRESS_MAX {
            incoming.ignore();
            return None;
        }
        Some((incoming, address))
    }

    pub(crate) fn take(&mut self, handshake: Id, address: IpAddr) {
        self.taken.insert(handshake, address);
    }

    pub(crate) fn free(&mut self, handshake: Id) {
        self.taken.remove(&handshake);
    }
}

/// Returns what counts as one address: the holder of an IPv6 address has its whole /64.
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
