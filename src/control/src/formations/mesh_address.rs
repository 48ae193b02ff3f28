//! The addresses at which devices reach the gateway in each formation's mesh.

use std::net::SocketAddr;

use peat_gateway_config::addresses::split;

/// This node's mesh listen address, and the addresses advertised to devices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeshAddresses {
    /// The value of `PEAT_MESH_BIND`. A formation's slot is added to its port.
    pub bind: SocketAddr,
    /// The validated value of `PEAT_MESH_ADVERTISE`.
    pub advertise: Vec<String>,
}

/// Listens on any address and port, and advertises nothing.
impl Default for MeshAddresses {
    fn default() -> Self {
        Self { bind: SocketAddr::from(([0, 0, 0, 0], 0)), advertise: Vec::new() }
    }
}

impl MeshAddresses {
    /// Returns the addresses of the port that formations share, which is on the same IP address. Without
    /// `advertise`, the same hosts are advertised too.
    #[must_use]
    pub fn shared(&self, port: u16, advertise: &[String]) -> Self {
        let advertise = match advertise {
            [] => self.advertise.iter().filter_map(|entry| Some(split(entry)?.0)).collect(),
            listed => listed.to_vec(),
        };
        Self { bind: SocketAddr::new(self.bind.ip(), port), advertise }
    }

    /// Returns a formation's UDP port, which is the same on every node: the configured port plus the formation's
    /// slot. Returns `None` if the configured port is 0 or the formation has no slot.
    pub fn port(&self, slot: Option<u16>) -> Option<u16> {
        match self.bind.port() {
            0 => None,
            first => first.checked_add(slot?),
        }
    }

    /// Returns the addresses at which devices reach a formation, as `host:port`. Empty if unknown.
    pub fn of(&self, slot: Option<u16>) -> Vec<String> {
        let Some(port) = self.port(slot) else { return Vec::new() };
        if self.advertise.is_empty() {
            let address = SocketAddr::new(self.bind.ip(), port);
            return if address.ip().is_unspecified() { vec![] } else { vec![address.to_string()] };
        }
        let with_port = |entry: &String| match split(entry) {
            Some((host, Some(first))) => {
                first.checked_add(slot?).map(|port| format!("{host}:{port}"))
            }
            Some((host, None)) => Some(format!("{host}:{port}")),
            None => None,
        };
        self.advertise.iter().filter_map(with_port).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(bind: &str, advertise: &[&str]) -> MeshAddresses {
        let advertise = advertise.iter().map(ToString::to_string).collect();
        MeshAddresses { bind: bind.parse().unwrap(), advertise }
    }

    #[test]
    fn formation_port_is_the_base_port_plus_its_slot() {
        let fixed = addresses("192.0.2.1:11204", &[]);
        assert_eq!(fixed.of(Some(0)), ["192.0.2.1:11204"]);
        assert_eq!(fixed.of(Some(7)), ["192.0.2.1:11211"]);
        assert_eq!(fixed.of(None), [""; 0]);
        assert_eq!(addresses("0.0.0.0:11204", &[]).of(Some(1)), [""; 0], "wildcard address");
        assert_eq!(addresses("192.0.2.1:0", &["a.example"]).of(Some(1)), [""; 0]);
        assert_eq!(addresses("192.0.2.1:65535", &[]).port(Some(1)), None);
    }

    #[test]
    fn shared_port_is_advertised_on_the_same_hosts_by_default() {
        let dedicated = addresses("[::]:11204", &["mesh.example.org:30000", "2001:db8::2"]);
        let expected = ["mesh.example.org:11203", "[2001:db8::2]:11203"];
        assert_eq!(dedicated.shared(11203, &[]).of(Some(0)), expected);
        let balancer = ["lb.example.org:443".to_owned()];
        assert_eq!(dedicated.shared(11203, &balancer).of(Some(0)), balancer);
    }

    #[test]
    fn advertised_addresses_use_the_formation_port() {
        let advertised =
            ["mesh.example.org", "198.51.100.7:30000", "[2001:db8::1]:30000", "2001:db8::2"];
        let expected = [
            "mesh.example.org:11206",
            "198.51.100.7:30002",
            "[2001:db8::1]:30002",
            "[2001:db8::2]:11206",
        ];
        assert_eq!(addresses("[::]:11204", &advertised).of(Some(2)), expected);
    }
}
