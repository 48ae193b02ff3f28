//! Allocates free loopback ports below the system's ephemeral port range, so that no outgoing connection takes a port
//! while its server is down. Concurrent processes never get the same port.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::sync::{Mutex, PoisonError};

/// The lowest single port.
const PORT_MIN: u16 = 18_000;
/// Number of single ports.
const PORTS: u32 = 12_000;
/// Maximum number of claims per process, which keeps it below the usual limit of 1,024 open files. A further claim
/// releases the oldest.
const CLAIMS_MAX: usize = 400;

/// The first port of the first range. All ranges lie below [`PORT_MIN`].
const RANGE_PORT_MIN: u16 = 10_000;
/// Number of ports per range. A gateway binds one per formation, so it can't have more formations.
const RANGE_PORTS: u16 = 64;
/// Number of ranges that all processes can hold concurrently. Claiming another one panics.
const RANGES: u16 = 125;

/// The ports that this process has allocated.
struct Allocated {
    /// Number of ports tried so far. The search continues from there, so a port isn't returned twice in a row.
    tried: u32,
    claims: VecDeque<OwnedFd>,
}

static ALLOCATED: Mutex<Allocated> = Mutex::new(Allocated { tried: 0, claims: VecDeque::new() });

/// Returns a port that is free for TCP and UDP on loopback.
///
/// # Errors
/// No port is free.
pub fn try_free() -> io::Result<u16> {
    let mut allocated = ALLOCATED.lock().unwrap_or_else(PoisonError::into_inner);
    if allocated.claims.len() == CLAIMS_MAX {
        allocated.claims.pop_front();
    }
    // Concurrent tests have adjacent process IDs, so spread their starting points far apart.
    let start = std::process::id() % PORTS * 397;
    for _ in 0..PORTS {
        allocated.tried = (allocated.tried + 1) % PORTS;
        let port = PORT_MIN + ((start + allocated.tried * 7) % PORTS) as u16;
        if let Some(claim) = claim(&format!("peat-gateway-port-{port}")).filter(|_| is_free(port)) {
            allocated.claims.push_back(claim);
            return Ok(port);
        }
    }
    Err(io::Error::other(format!("none of the {PORTS} loopback ports from {PORT_MIN} is free")))
}

/// Like [`try_free`], for tests.
///
/// # Panics
/// No port is free.
pub fn free() -> u16 {
    try_free().expect("a test uses only a few of the ports")
}

/// Consecutive ports, for a program that is given one port and also binds the next ones. No other process gets them
/// until this value is dropped.
#[derive(Debug)]
pub struct PortRange {
    /// The lowest port of the range.
    pub first: u16,
    _claim: OwnedFd,
}

impl PortRange {
    /// Claims a range whose ports are all free for TCP and UDP.
    ///
    /// # Panics
    /// No range is free.
    pub fn claim() -> Self {
        (0..RANGES)
            .find_map(|number| Self::claim_at(RANGE_PORT_MIN + number * RANGE_PORTS))
            .expect("concurrent tests use only a few of the ranges")
    }

    fn claim_at(first: u16) -> Option<Self> {
        let claim = claim(&format!("peat-gateway-ports-{first}"))?;
        (first..first + RANGE_PORTS).all(is_free).then_some(Self { first, _claim: claim })
    }
}

fn is_free(port: u16) -> bool {
    let address = (Ipv4Addr::LOCALHOST, port);
    TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
}

/// Reserves a name across all processes until the result is dropped. Returns `None` if it is taken.
#[cfg(target_os = "linux")]
fn claim(name: &str) -> Option<OwnedFd> {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};

    Some(UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name).ok()?).ok()?.into())
}

/// Reserves a name with a file lock, because only Linux has abstract sockets.
#[cfg(not(target_os = "linux"))]
fn claim(name: &str) -> Option<OwnedFd> {
    let file = std::fs::File::create(std::env::temp_dir().join(name)).ok()?;
    file.try_lock().ok().map(|()| file.into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn ports_stay_distinct_after_the_oldest_claims_are_released() {
        let ports: BTreeSet<u16> = (0..2 * CLAIMS_MAX).map(|_| free()).collect();
        assert_eq!(ports.len(), 2 * CLAIMS_MAX);
    }
}
