//! Finds the hosts at which devices can reach the gateway if `PEAT_MESH_ADVERTISE` isn't set.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_config::addresses::split;

/// Maximum number of interface addresses that are reported. Those of the default route come first.
const INTERFACE_ADDRESSES_MAX: usize = 4;
/// How long the interface addresses are cached. Reading them takes milliseconds.
const INTERFACES_AGE_MAX: Duration = Duration::from_secs(10);

/// The addresses of this machine's network interfaces.
#[derive(Default)]
pub(super) struct Interfaces(Mutex<Option<(Instant, Vec<IpAddr>)>>);

impl Interfaces {
    /// Returns the addresses that other machines can use, or loopback if there are none.
    pub(super) fn addresses(&self) -> Vec<IpAddr> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cached.take_if(|(read_at, _)| read_at.elapsed() > INTERFACES_AGE_MAX);
        cached.get_or_insert_with(|| (Instant::now(), read_interfaces())).1.clone()
    }
}

fn read_interfaces() -> Vec<IpAddr> {
    let mut interfaces = Vec::from_iter(netdev::interfaces());
    interfaces.retain(|one| one.is_up() && one.is_running() && !one.is_loopback());
    interfaces.sort_by_key(|one| !one.default);
    preferred(interfaces.iter().flat_map(netdev::Interface::ip_addrs).collect())
}

/// peat-node tries its addresses one after another, so IPv6 is reported only on a machine without IPv4.
fn preferred(mut addresses: Vec<IpAddr>) -> Vec<IpAddr> {
    // A link-local IPv6 address is useless without the device's own interface index.
    addresses.retain(|ip| !matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local()));
    if addresses.iter().any(IpAddr::is_ipv4) {
        addresses.retain(IpAddr::is_ipv4);
    }
    addresses.truncate(INTERFACE_ADDRESSES_MAX);
    if addresses.is_empty() { vec![IpAddr::from([127, 0, 0, 1])] } else { addresses }
}

/// Returns the hosts for a node that listens on `bind`, with IPv6 addresses in brackets. Any member can become
/// the leader, so they include the hosts of the members' peer addresses.
pub(super) fn reachable(
    bind: IpAddr,
    own_peer_address: &str,
    other_peer_addresses: &[String],
    interfaces: impl FnOnce() -> Vec<IpAddr>,
) -> Vec<String> {
    let in_url = |ip: IpAddr| if ip.is_ipv6() { format!("[{ip}]") } else { ip.to_string() };
    if bind.is_loopback() {
        return vec![in_url(bind)];
    }
    let others = other_peer_addresses.iter().filter_map(|address| remote_host(address));
    let mut hosts: Vec<String> = others.collect();
    if bind.is_unspecified() && hosts.is_empty() {
        return interfaces().into_iter().map(in_url).collect();
    }
    hosts.extend(if bind.is_unspecified() {
        remote_host(own_peer_address)
    } else {
        Some(in_url(bind))
    });
    // Every node reports the same list.
    hosts.sort_unstable();
    hosts.dedup();
    hosts
}

/// Returns the host of `host:port`, unless it means something else on another machine.
fn remote_host(address: &str) -> Option<String> {
    let (host, _) = split(address)?;
    let is_local = match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => ip.is_loopback() || ip.is_unspecified(),
        Err(_) => host.eq_ignore_ascii_case("localhost"),
    };
    (!is_local).then_some(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ips(texts: &[&str]) -> Vec<IpAddr> {
        texts.iter().flat_map(|text| text.parse()).collect()
    }

    #[test]
    fn interfaces_are_reported_as_ipv4_then_ipv6_then_loopback() {
        assert_eq!(preferred(ips(&["2001:db8::1", "192.0.2.1"])), ips(&["192.0.2.1"]));
        assert_eq!(preferred(ips(&["fe80::1", "2001:db8::1"])), ips(&["2001:db8::1"]));
        assert_eq!(preferred(ips(&["fe80::1"])), ips(&["127.0.0.1"]));
    }

    #[test]
    fn hosts_cover_every_member_that_can_become_the_leader() {
        let hosts = |bind: &str, own, others: &[&str]| {
            let others: Vec<_> = others.iter().map(ToString::to_string).collect();
            reachable(bind.parse().unwrap(), own, &others, || ips(&["2001:db8::1"]))
        };
        assert_eq!(hosts("0.0.0.0", "", &[]), ["[2001:db8::1]"]);
        assert_eq!(hosts("::", "127.0.0.1:7401", &["localhost:7402"]), ["[2001:db8::1]"]);
        assert_eq!(hosts("0.0.0.0", "b:7400", &["c:7400", "a:7400"]), ["a", "b", "c"]);
        assert_eq!(hosts("192.0.2.1", "b:7400", &["192.0.2.2:7400"]), ["192.0.2.1", "192.0.2.2"]);
        assert_eq!(hosts("127.0.0.1", "b:7400", &["c:7400"]), ["127.0.0.1"]);
    }
}
