//! Parses addresses in settings: the mesh addresses advertised to devices, and Kafka brokers.

use std::net::{IpAddr, SocketAddr};

use peat_gateway_cluster::saved_text::trim;

/// Validates an address that is advertised to devices: `host`, or `host:port` if the first formation's
/// external port differs from its local one.
///
/// # Errors
/// The entry is neither a host nor `host:port`.
pub(super) fn check_advertised(entry: &str) -> Result<(), String> {
    match split(entry) {
        Some(_) => Ok(()),
        None => Err(format!("{entry:?} is neither a host nor host:port")),
    }
}

/// Splits an address into the host (in brackets if it is IPv6) and the port.
pub fn split(entry: &str) -> Option<(String, Option<u16>)> {
    let entry = entry.trim();
    if let Ok(address) = entry.parse::<SocketAddr>() {
        let port = Some(address.port()).filter(|port| *port > 0)?;
        return Some((in_url(address.ip()), Some(port)));
    }
    let bare = entry.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(entry);
    if let Ok(ip) = bare.parse::<IpAddr>() {
        return Some((in_url(ip), None));
    }
    let (host, port) = match entry.split_once(':') {
        Some((host, port)) => (host, Some(port.parse().ok().filter(|port| *port > 0)?)),
        None => (entry, None),
    };
    let fits = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    (!host.is_empty() && host.chars().all(fits)).then(|| (host.to_owned(), port))
}

fn in_url(ip: IpAddr) -> String {
    match ip {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => format!("[{ip}]"),
    }
}

/// A list of brokers is empty or malformed. The message omits the list, which may contain a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("brokers must be a comma-separated list of host:port, without a scheme")]
pub struct InvalidBrokers;

/// Checks a list of brokers.
///
/// # Errors
/// An entry is not `host:port`.
pub fn check_brokers(brokers: &str) -> Result<(), InvalidBrokers> {
    let is_address = |broker: &&str| {
        broker.rsplit_once(':').is_some_and(|(host, port)| {
            let is_host = host.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-[]:".contains(&b));
            is_host && !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0)
        })
    };
    match listed(brokers) {
        brokers if !brokers.is_empty() && brokers.iter().all(is_address) => Ok(()),
        _ => Err(InvalidBrokers),
    }
}

/// Splits a list of brokers at commas, semicolons, spaces and line breaks.
pub fn listed(brokers: &str) -> Vec<&str> {
    brokers.split([',', ';', ' ', '\n']).map(trim).filter(|broker| !broker.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_address_is_rejected_with_the_reason() {
        for wrong in ["", "a b", "host:", "host:0", "host:99999", "http://host", "[::1]:0", "a/b"] {
            assert!(check_advertised(wrong).unwrap_err().contains("host:port"), "{wrong}");
        }
    }
}
