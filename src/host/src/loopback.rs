//! Recognizes this machine in host names, and this process's user at the other end of a connection.

use std::fs;
use std::net::{IpAddr, SocketAddr};

/// The kernel's tables of TCP sockets in this network namespace. See proc_net(5).
const SOCKET_TABLES: [&str; 2] = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];
/// Number of times that the tables are searched. They aren't read atomically, so a row can be missed while others change.
const SEARCHES_MAX: usize = 3;

/// Whether a host name or an address, which may be in brackets, always means this machine.
pub fn is_loopback_host(host: &str) -> bool {
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback())
}

/// Whether the client's end of a TCP connection is open on this machine, and belongs to this process's user.
/// Blocks for a few milliseconds.
pub fn is_own_client(client: SocketAddr, server: SocketAddr) -> bool {
    let search = || {
        let tables = SOCKET_TABLES.iter().filter_map(|path| fs::read_to_string(path).ok());
        tables.into_iter().find_map(|table| owner(&table, client, server))
    };
    (0..SEARCHES_MAX).find_map(|_| search()) == Some(rustix::process::geteuid().as_raw())
}

/// Returns the user who owns the client's socket.
fn owner(table: &str, client: SocketAddr, server: SocketAddr) -> Option<u32> {
    table.lines().find_map(|row| {
        let columns = Vec::from_iter(row.split_whitespace());
        let [_, local, remote, _, _, _, _, user, _, inode, ..] = columns[..] else { return None };
        // A socket that its process has closed has no inode, and is listed as root's, whoever opened it.
        let is_open = inode != "0";
        let is_client = is_endpoint(local, client) && is_endpoint(remote, server);
        (is_open && is_client).then(|| user.parse().ok())?
    })
}

/// Compares an endpoint with a table's `ADDRESS:PORT`, whose address is in 32-bit words of this machine's byte order.
fn is_endpoint(column: &str, endpoint: SocketAddr) -> bool {
    let words = |octets: &[u8]| -> String {
        let (words, _) = octets.as_chunks();
        words.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word))).collect()
    };
    let Some(address) = column.strip_suffix(&format!(":{:04X}", endpoint.port())) else {
        return false;
    };
    match endpoint.ip().to_canonical() {
        IpAddr::V4(ip) => {
            address == words(&ip.octets()) || address == words(&ip.to_ipv6_mapped().octets())
        }
        IpAddr::V6(ip) => address == words(&ip.octets()),
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_client_is_this_users_only_while_its_socket_is_open() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let client = TcpStream::connect(server).unwrap();
        let (_accepted, from) = listener.accept().unwrap();
        assert!(is_own_client(from, server));
        assert!(!is_own_client(from, SocketAddr::new(server.ip(), 1)));
        drop(client);
        assert!(!is_own_client(from, server));
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn the_owner_is_found_in_each_address_family() {
        for (local, address) in [
            ("0100007F", "127.0.0.1"),
            ("0000000000000000FFFF00000100007F", "127.0.0.1"),
            ("0100007F", "[::ffff:127.0.0.1]"),
            ("00000000000000000000000001000000", "[::1]"),
        ] {
            let row =
                |inode| format!("0: {local}:03E8 {local}:1F90 01 0:0 0:0 0 65534 0 {inode} 1");
            let client = format!("{address}:1000").parse().unwrap();
            let server = format!("{address}:8080").parse().unwrap();
            assert_eq!(owner(&row(7), client, server), Some(65534), "{address}");
            assert_eq!(owner(&row(7), server, client), None);
            assert_eq!(owner(&row(0), client, server), None);
        }
    }
}
