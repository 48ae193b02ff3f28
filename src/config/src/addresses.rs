//! Parses addresses in settings: the mesh addresses advertised to devices, and Kafka brokers.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};

use peat_gateway_host::saved_text::trim;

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

/// A text is no address to listen on.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum BindAddressError {
    #[error("not an address and port like 127.0.0.1:8080 or [::1]:8080")]
    Malformed,
    #[error("{}, and not a host name that resolves", Self::Malformed)]
    Unresolved,
}

/// Parses an address to listen on. A host name is resolved, and its IPv4 address is preferred.
///
/// # Errors
/// The text is not `host:port`, or the host has no address.
pub fn bind_address(text: &str) -> Result<SocketAddr, BindAddressError> {
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    // The resolver would also accept a mistyped IP address, such as `10.0.1`.
    let is_name = |host: &str| host.starts_with(char::is_alphabetic) && !host.contains([':', '/']);
    let parts = text.rsplit_once(':').filter(|(host, _)| is_name(host));
    let (host, port) = parts.ok_or(BindAddressError::Malformed)?;
    let port = port.parse().map_err(|_| BindAddressError::Malformed)?;
    if host.eq_ignore_ascii_case("localhost") {
        return Ok((Ipv4Addr::LOCALHOST, port).into());
    }
    let found = (host, port).to_socket_addrs().ok();
    found
        .and_then(|found| found.min_by_key(SocketAddr::is_ipv6))
        .ok_or(BindAddressError::Unresolved)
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
