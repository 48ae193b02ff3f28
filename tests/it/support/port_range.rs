//! Consecutive loopback ports, for programs that are given one port and also bind the next ones.

use std::net::{TcpListener, UdpSocket};
use std::os::fd::OwnedFd;

/// The first port of the first range. All ranges lie below the single ports of [`super::ports`].
const PORT_MIN: u16 = 10_000;
/// Number of ports per range. A gateway binds one per formation, so no test may create more formations.
const RANGE_PORTS: u16 = 64;
/// Number of ranges that all tests can hold concurrently. Claiming another one panics.
const RANGES: u16 = 125;

/// Consecutive ports that no other test gets until this value is dropped.
pub struct PortRange {
    /// The lowest port of the range.
    pub first: u16,
    /// Reserves the range across all processes.
    _claim: OwnedFd,
}

impl PortRange {
    /// Claims a range whose ports are all free for TCP and UDP.
    pub fn claim() -> Self {
        (0..RANGES)
            .find_map(|number| Self::claim_at(PORT_MIN + number * RANGE_PORTS))
            .expect("a free range of loopback ports")
    }

    fn claim_at(first: u16) -> Option<Self> {
        let claim = super::ports::claim(&format!("peat-gateway-test-range-{first}"))?;
        (first..first + RANGE_PORTS).all(is_free).then_some(Self { first, _claim: claim })
    }
}

fn is_free(port: u16) -> bool {
    TcpListener::bind(("127.0.0.1", port)).is_ok() && UdpSocket::bind(("127.0.0.1", port)).is_ok()
}
