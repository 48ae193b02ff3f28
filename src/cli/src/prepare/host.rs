//! A DNS name or an IP address, in the one spelling that certificates and peer lists use.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

use peat_gateway_host::saved_text::is_invisible;
use rustls::pki_types::DnsName;
use serde::{Deserialize, Serialize};

/// A lowercase DNS name without a final dot, or an IP address without brackets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Host(String);

impl Host {
    /// Parses arguments, each of which can list hosts with commas or whitespace.
    pub(super) fn parse_all(arguments: &[String]) -> Result<Vec<Self>, String> {
        let is_separator = |character: char| character == ',' || is_invisible(character);
        let mut hosts = Vec::new();
        for argument in arguments {
            let mut words = argument.split(is_separator).filter(|word| !word.is_empty()).peekable();
            // An unset shell variable must not silently make the cluster smaller.
            if words.peek().is_none() {
                return Err("a host name is empty".to_owned());
            }
            for word in words {
                let host = word.parse()?;
                if hosts.contains(&host) {
                    return Err(format!("{host} is listed twice"));
                }
                hosts.push(host);
            }
        }
        Ok(hosts)
    }

    /// Returns `host:port`.
    pub(super) fn with_port(&self, port: u16) -> String {
        if self.0.contains(':') { format!("[{self}]:{port}") } else { format!("{self}:{port}") }
    }

    /// Returns the name of the node and of its directory. scp would take a colon for the end of a remote host.
    pub(super) fn node_name(&self) -> String {
        self.0.replace(':', "_")
    }

    /// Returns the host's address if only its own machine can reach it.
    pub(super) fn loopback(&self) -> Option<IpAddr> {
        if self.0 == "localhost" {
            return Some(Ipv4Addr::LOCALHOST.into());
        }
        self.0.parse().ok().filter(IpAddr::is_loopback)
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Host {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
        if let Ok(address) = bare.parse::<IpAddr>() {
            let address = address.to_canonical();
            let is_unusable = match address {
                IpAddr::V4(address) => address.is_broadcast(),
                // It would need the name of an interface, which differs between machines.
                IpAddr::V6(address) => address.is_unicast_link_local(),
            };
            if is_unusable || address.is_unspecified() || address.is_multicast() {
                return Err(format!("other machines can't connect to {address}"));
            }
            return Ok(Self(address.to_string()));
        }
        let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
        if name.ends_with('.') || DnsName::try_from(name.as_str()).is_err() {
            return Err(format!(
                "{text:?} is neither a DNS name nor an IP address; write it in ASCII, without a scheme, user or port"
            ));
        }
        Ok(Self(name))
    }
}

impl TryFrom<String> for Host {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for Host {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Vec<Host>, String> {
        Host::parse_all(&[text.to_owned()])
    }

    #[test]
    fn all_spellings_of_a_host_are_the_same_host() {
        for (expected, spellings) in [
            (
                "gw-1.example.com",
                ["GW-1.Example.COM", " gw-1.example.com.\r\n", "\u{feff}gw-1.example.com,"],
            ),
            ("fd00::a", ["[fd00::a]", "FD00:0:0:0:0:0:0:A", "\tfd00::000a\u{a0}"]),
            ("192.0.2.1", ["::ffff:192.0.2.1", " 192.0.2.1 ", "[::ffff:c000:201]"]),
        ] {
            for spelling in spellings {
                assert_eq!(parse(spelling).unwrap(), [Host(expected.to_owned())], "{spelling:?}");
                let twice = parse(&format!("{expected},{spelling}")).unwrap_err();
                assert_eq!(twice, format!("{expected} is listed twice"));
            }
        }
    }

    #[test]
    fn text_that_is_no_reachable_host_is_rejected() {
        let long = "a".repeat(64);
        for text in [
            "",
            " ",
            ".",
            "..",
            "../a",
            "a/b",
            "a..b",
            "a..",
            "-a",
            "a-",
            "*.example.com",
            "gw:7400",
            "https://gw",
            "root@gw",
            "gw\"",
            "bücher.example",
            "10.0.1",
            "10.0.0.256",
            "010.0.0.1",
            "0.0.0.0",
            "::",
            "224.0.0.1",
            "255.255.255.255",
            "fe80::1",
            "fe80::1%eth0",
            "[::1]:7400",
            "[gw]",
            &long,
        ] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }
}
