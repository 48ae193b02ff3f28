//! Determines a request's client address, and whether the request could have been eavesdropped on.
//!
//! ```text
//!   client ──► proxy ──► proxy ──► this node       X-Forwarded-For: whatever the client wrote, client, proxy
//!      └──────────────────────── the last one that isn't trusted, read from the right ──────┘
//! ```
//!
//! Only proxies listed in the configuration are trusted. Forwarding headers from any other sender have
//! just one effect: the request is not treated as local.

use std::net::{IpAddr, SocketAddr};

use axum::extract::{ConnectInfo, Request};
use axum::http::{HeaderMap, HeaderName, header};
use peat_gateway_config::Network;

static FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
static FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// Headers that indicate a proxied request, whose connection therefore doesn't identify the client.
static PROXY_HEADERS: [HeaderName; 5] = [
    HeaderName::from_static("x-forwarded-for"),
    HeaderName::from_static("x-forwarded-proto"),
    HeaderName::from_static("x-forwarded-host"),
    HeaderName::from_static("x-real-ip"),
    header::FORWARDED,
];

/// A request extension that marks requests received over TLS.
#[derive(Clone, Copy, Debug)]
pub(super) struct Encrypted;

/// Where a request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    /// The client address; `None` if unknown.
    pub(super) address: Option<IpAddr>,
    /// Whether the request has a proxy's forwarding headers.
    pub(super) forwarded: bool,
    /// Whether the request was safe from eavesdroppers: sent over TLS, or from this machine.
    pub(super) private: bool,
}

impl Origin {
    /// Determines a request's origin from its connection and from the headers of trusted proxies.
    pub(super) fn of(request: &Request, trusted: &[Network]) -> Self {
        let headers = request.headers();
        let forwarded = PROXY_HEADERS.iter().any(|name| headers.contains_key(name));
        let connected = request.extensions().get::<ConnectInfo<SocketAddr>>();
        let connected = connected.map(|ConnectInfo(from)| from.ip().to_canonical());
        match connected {
            Some(proxy) if forwarded && is_trusted(trusted, proxy) => Self {
                address: Some(client(headers, trusted, proxy)),
                forwarded,
                private: client_used_tls(headers),
            },
            _ => {
                let local = !forwarded && connected.is_some_and(|address| address.is_loopback());
                let encrypted = request.extensions().get::<Encrypted>().is_some();
                Self { address: connected, forwarded, private: encrypted || local }
            }
        }
    }

    /// Returns the client address without the port, or an empty string. The audit log records this
    /// source, and aggregates rejected requests by it.
    pub(super) fn source(&self) -> String {
        self.address.map_or_else(String::new, |address| address.to_string())
    }
}

fn is_trusted(trusted: &[Network], address: IpAddr) -> bool {
    trusted.iter().any(|network| network.contains(address))
}

/// Returns the last forwarded address that isn't a trusted proxy, or the first if all are trusted. An
/// unparsable entry and all entries before it may be spoofed, so the proxy that forwarded that entry is
/// treated as the client.
fn client(headers: &HeaderMap, trusted: &[Network], proxy: IpAddr) -> IpAddr {
    let values = headers.get_all(&FORWARDED_FOR).iter().rev();
    let entries = values.flat_map(|value| value.to_str().unwrap_or_default().rsplit(','));
    let mut nearest = proxy;
    for entry in entries {
        let Some(address) = address(entry.trim()) else { return nearest };
        nearest = address;
        if !is_trusted(trusted, address) {
            return nearest;
        }
    }
    nearest
}

/// Parses an entry. Some proxies append the client's port.
fn address(entry: &str) -> Option<IpAddr> {
    let with_port = || entry.parse::<SocketAddr>().ok().map(|address| address.ip());
    entry.parse::<IpAddr>().ok().or_else(with_port).map(|address| address.to_canonical())
}

/// Whether the proxy reports that the client used TLS. Only the last value, the proxy's own, is trusted.
fn client_used_tls(headers: &HeaderMap) -> bool {
    let value = headers.get_all(&FORWARDED_PROTO).iter().next_back();
    let protocol = value.and_then(|value| value.to_str().ok()?.rsplit(',').next());
    protocol.is_some_and(|protocol| protocol.trim().eq_ignore_ascii_case("https"))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    const BALANCER: &str = "10.0.0.1";

    /// Returns the origin of a request from this address with these headers. The trusted proxies are
    /// `10.0.0.0/8`, `fd00::/8` and `127.0.0.1`.
    fn origin(connected: &str, headers: &[(&str, &str)]) -> Origin {
        let trusted = ["10.0.0.0/8", "fd00::/8", "127.0.0.1"].map(|text| text.parse().unwrap());
        let mut request = Request::get("/");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut request = request.body(Body::empty()).unwrap();
        let connected = SocketAddr::new(connected.parse().unwrap(), 1000);
        request.extensions_mut().insert(ConnectInfo(connected));
        Origin::of(&request, &trusted)
    }

    fn source(connected: &str, forwarded_for: &[&str]) -> String {
        let headers: Vec<_> =
            forwarded_for.iter().map(|value| ("x-forwarded-for", *value)).collect();
        origin(connected, &headers).source()
    }

    #[test]
    fn only_a_trusted_proxy_can_set_the_client_address() {
        assert_eq!(source(BALANCER, &["198.51.100.7"]), "198.51.100.7");
        assert_eq!(source("203.0.113.5", &["198.51.100.7"]), "203.0.113.5");
        assert_eq!(source("::ffff:10.0.0.1", &["198.51.100.7"]), "198.51.100.7");
        assert_eq!(source(BALANCER, &[]), BALANCER);
    }

    #[test]
    fn forwarded_addresses_supplied_by_the_client_are_ignored() {
        assert_eq!(source(BALANCER, &["192.0.2.1, 198.51.100.7"]), "198.51.100.7");
        assert_eq!(source(BALANCER, &["10.0.0.9, 198.51.100.7"]), "198.51.100.7");
        assert_eq!(source(BALANCER, &["192.0.2.1", "198.51.100.7"]), "198.51.100.7");
    }

    #[test]
    fn a_chain_of_proxies_is_followed_as_far_as_it_is_trusted() {
        assert_eq!(source(BALANCER, &["198.51.100.7, 10.0.0.2"]), "198.51.100.7");
        assert_eq!(source(BALANCER, &["198.51.100.7,fd00::2", "10.0.0.3"]), "198.51.100.7");
        assert_eq!(source(BALANCER, &["198.51.100.7, 203.0.113.5, 10.0.0.2"]), "203.0.113.5");
        // A client within a trusted network.
        assert_eq!(source(BALANCER, &["10.9.9.9, 10.0.0.2"]), "10.9.9.9");
    }

    #[test]
    fn addresses_are_parsed_in_every_format_that_proxies_use() {
        for (entry, expected) in [
            ("2001:db8::7", "2001:db8::7"),
            ("2001:DB8:0::7", "2001:db8::7"),
            ("[2001:db8::7]:443", "2001:db8::7"),
            ("198.51.100.7:50123", "198.51.100.7"),
            ("::ffff:198.51.100.7", "198.51.100.7"),
        ] {
            assert_eq!(source("fd00::1", &[entry]), expected, "{entry}");
        }
    }

    #[test]
    fn a_malformed_entry_stops_the_search_at_the_proxy_that_forwarded_it() {
        for malformed in ["unknown", "", "198.51.100.7,", "198.51.100.7, _hidden", "1.2.3"] {
            assert_eq!(source(BALANCER, &[malformed]), BALANCER, "{malformed:?}");
        }
        assert_eq!(source(BALANCER, &["198.51.100.7, unknown, 10.0.0.2"]), "10.0.0.2");
    }

    #[test]
    fn a_request_is_private_over_tls_up_to_a_trusted_proxy_or_from_this_machine() {
        let client = ("x-forwarded-for", "198.51.100.7");
        let proto = |value| ("x-forwarded-proto", value);
        for (connected, headers, private) in [
            ("127.0.0.1", vec![], true),
            ("::1", vec![], true),
            ("198.51.100.7", vec![], false),
            (BALANCER, vec![], false),
            (BALANCER, vec![client], false),
            (BALANCER, vec![client, proto("https")], true),
            (BALANCER, vec![client, proto("HTTPS")], true),
            (BALANCER, vec![client, proto("http")], false),
            // The client wrote the first one.
            (BALANCER, vec![client, proto("https, http")], false),
            (BALANCER, vec![client, proto("https"), proto("http")], false),
            (BALANCER, vec![client, proto("http, https")], true),
            ("198.51.100.7", vec![proto("https")], false),
            // A proxy on this machine, first trusted and then untrusted.
            ("127.0.0.1", vec![client, proto("http")], false),
            ("::1", vec![client, proto("https")], false),
        ] {
            assert_eq!(origin(connected, &headers).private, private, "{connected} {headers:?}");
        }
    }
}
