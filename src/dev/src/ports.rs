//! The HTTP ports of one run.

use std::net::{Ipv4Addr, TcpListener};

use peat_gateway_harness::ports::try_free;

use super::DevError;

/// The port that all nodes share through the load balancer, and each node's own.
#[derive(Debug)]
pub(super) struct HttpPorts {
    /// The value of `--port`.
    pub(super) shared: u16,
    /// Listens on the shared port.
    pub(super) listener: TcpListener,
    /// Any free port for the first node, and those that follow the shared port for the others.
    pub(super) nodes: Vec<u16>,
}

impl HttpPorts {
    /// Binds the shared port, and checks that the nodes' ports are free.
    ///
    /// # Errors
    /// A port is in use or out of range. The error identifies it.
    pub(super) fn bind(shared: u16, node_count: u16) -> Result<Self, DevError> {
        let Some(last) = shared.checked_add(node_count - 1).filter(|_| shared != 0) else {
            return Err(DevError::Usage(format!(
                "--port {shared} leaves no room for {node_count} ports: choose 1 to {}",
                u16::MAX - node_count + 1
            )));
        };
        let listener = bind_tcp(shared)?;
        let mut nodes: Vec<u16> = (shared..=last).collect();
        // These stay open until the first node has its port, so that it gets none of them.
        let _others: Vec<_> = nodes[1..].iter().copied().map(bind_tcp).collect::<Result<_, _>>()?;
        nodes[0] = try_free().map_err(|source| DevError::Port { port: 0, source })?;
        Ok(Self { shared, listener, nodes })
    }
}

/// Listens on a loopback port.
///
/// # Errors
/// The port is in use, or needs privileges.
pub(super) fn bind_tcp(port: u16) -> Result<TcpListener, DevError> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|source| DevError::Port { port, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_the_port_in_use() {
        let taken = bind_tcp(0).unwrap();
        let port = taken.local_addr().unwrap().port();
        let error = HttpPorts::bind(port, 1).unwrap_err();
        assert!(error.to_string().contains(&port.to_string()), "{error}");
        assert!(HttpPorts::bind(65_534, 3).is_err());
        assert!(HttpPorts::bind(0, 3).is_err());
    }
}
