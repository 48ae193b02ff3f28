//! The hosts and networks that the platform lets organizations connect to (`outbound_allow`).
//!
//! ```text
//!   entry = [ORG=] (public | NAME | *.DOMAIN | ADDRESS | NETWORK) [:PORT]
//! ```

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;

use super::public::is_public;

/// One entry of the list. Spellings with the same meaning are equal.
#[derive(Clone, Debug, Eq)]
pub struct Entry {
    /// The only organization that the entry applies to.
    org: Option<String>,
    pub(super) hosts: Hosts,
    port: Option<u16>,
    text: String,
}

/// The hosts that an entry stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Hosts {
    /// Every address on the public internet.
    Public,
    Network(IpNet),
    /// One name, in lowercase.
    Name(String),
    /// Every name with this suffix, which begins with a dot.
    Subdomains(String),
}

/// An entry is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "none of public, host.example, *.example, 192.0.2.7, 10.0.0.0/8 and [fd00::/8], with an optional ORG= \
     before it and :PORT after it"
)]
pub struct InvalidEntry;

impl Entry {
    pub(super) fn applies_to(&self, org: &str) -> bool {
        self.org.as_ref().is_none_or(|own| own == org)
    }

    pub(super) fn is_only_for(&self, org: &str) -> bool {
        self.org.as_deref() == Some(org)
    }

    /// An unknown port matches only entries that allow every port.
    pub(super) fn has_port(&self, port: Option<u16>) -> bool {
        self.port.is_none() || self.port == port
    }

    /// `name` must be normalized.
    pub(super) fn has_name(&self, name: &str) -> bool {
        match &self.hosts {
            Hosts::Name(own) => own == name,
            Hosts::Subdomains(suffix) => name.ends_with(suffix),
            Hosts::Public | Hosts::Network(_) => false,
        }
    }

    pub(super) fn has_address(&self, address: IpAddr) -> bool {
        match &self.hosts {
            Hosts::Public => is_public(address),
            Hosts::Network(network) => network.contains(&address.to_canonical()),
            Hosts::Name(_) | Hosts::Subdomains(_) => false,
        }
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.org == other.org && self.hosts == other.hosts && self.port == other.port
    }
}

impl FromStr for Entry {
    type Err = InvalidEntry;

    fn from_str(text: &str) -> Result<Self, InvalidEntry> {
        let (org, rest) = match text.split_once('=') {
            Some((org, rest)) if is_label(org) => (Some(org.to_owned()), rest),
            Some(_) => return Err(InvalidEntry),
            None => (None, text),
        };
        let (hosts, port) = match (Hosts::parse(rest), rest.rsplit_once(':')) {
            (Some(hosts), _) => (hosts, None),
            (None, Some((hosts, port))) => {
                let port = port.parse().ok().filter(|port| *port > 0).ok_or(InvalidEntry)?;
                (Hosts::parse(hosts).ok_or(InvalidEntry)?, Some(port))
            }
            (None, None) => return Err(InvalidEntry),
        };
        Ok(Self { org, hosts, port, text: text.to_owned() })
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl Hosts {
    fn parse(text: &str) -> Option<Self> {
        let text = normalized(text);
        if let Ok(network) = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)) {
            return Some(Self::Network(network));
        }
        // A last label of digits is a mistyped address, such as `10.0.0`.
        let is_name = |name: &str| {
            name.split('.').all(is_label)
                && name.rsplit('.').next().is_some_and(|last| last.parse::<u64>().is_err())
        };
        match text.strip_prefix("*.") {
            Some(domain) => is_name(domain).then(|| Self::Subdomains(format!(".{domain}"))),
            None if text == "public" => Some(Self::Public),
            None => is_name(&text).then_some(Self::Name(text)),
        }
    }
}

/// Returns a host in lowercase, without brackets and without the trailing dot of an absolute name.
pub(super) fn normalized(host: &str) -> String {
    let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
    bare.strip_suffix('.').unwrap_or(bare).to_ascii_lowercase()
}

fn is_label(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_entries_are_rejected() {
        for text in [
            "",
            "*",
            "*.",
            "a.*.example",
            "=host",
            "acme=",
            "https://host",
            "host/path",
            "host:0",
            "host:65536",
            "host:",
            "10.0.0",
            "10.0.0.0/33",
            "user@host",
        ] {
            assert_eq!(text.parse::<Entry>(), Err(InvalidEntry), "{text}");
        }
    }

    #[test]
    fn last_group_of_an_ipv6_address_is_not_a_port() {
        let port = |text: &str| text.parse::<Entry>().unwrap().port;
        assert_eq!(port("fd00::443"), None);
        assert_eq!(port("[fd00::1]:443"), Some(443));
        assert_eq!(port("[fd00::/8]:443"), Some(443));
    }
}
