//! Allocates free loopback ports below the system's ephemeral port range.

use std::net::{TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::sync::Mutex;

/// Maximum number of claims per process. A further claim releases the oldest.
const CLAIMS_MAX: usize = 400;

/// A claim for each port that was handed out. It keeps tests in other processes from taking the port while
/// its node is not running.
static CLAIMS: Mutex<Vec<OwnedFd>> = Mutex::new(Vec::new());

/// Returns a port that is free for TCP and UDP on loopback, and never returns it again.
pub(crate) fn free() -> u16 {
    let mut claims = CLAIMS.lock().expect("no test panics while it holds the lock");
    // All tests in one process claim more ports than the usual limit of 1024 open files allows.
    if claims.len() == CLAIMS_MAX {
        claims.remove(0);
    }
    // Concurrent tests have adjacent process IDs, so spread their starting points far apart.
    let start = std::process::id() % 12_000 * 397;
    for step in 0..12_000 {
        let port = 18_000 + ((start + step * 7) % 12_000) as u16;
        let Some(claim) = claim(&format!("peat-gateway-test-port-{port}")) else { continue };
        let free = TcpListener::bind(("127.0.0.1", port)).is_ok()
            && UdpSocket::bind(("127.0.0.1", port)).is_ok();
        if free {
            claims.push(claim);
            return port;
        }
    }
    panic!("no free loopback port between 18000 and 30000");
}

/// Reserves a name across all processes until the result is dropped. Returns `None` if it is taken.
#[cfg(target_os = "linux")]
pub(crate) fn claim(name: &str) -> Option<OwnedFd> {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};

    Some(UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name).ok()?).ok()?.into())
}

/// Reserves a name with a file lock, because only Linux has abstract sockets.
#[cfg(not(target_os = "linux"))]
pub(crate) fn claim(name: &str) -> Option<OwnedFd> {
    let file = std::fs::File::create(std::env::temp_dir().join(name)).ok()?;
    file.try_lock().ok().map(|()| file.into())
}
