//! A shaped link that keeps both sides' addresses.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};

use crate::link::{Shape, ShapedLink, bind};

/// Starts a link that looks like a route: each side sees the other at the address that it has bound, unless the link
/// has a NAT. The device needs a network namespace of its own, in which `bind_inner` binds a socket.
///
/// # Errors
/// A socket can't be bound.
pub fn routed_link(
    shape: Shape,
    bind_inner: impl Fn(SocketAddr) -> io::Result<UdpSocket> + Send + 'static,
) -> io::Result<ShapedLink> {
    let device = SocketAddr::from((Ipv4Addr::LOCALHOST, crate::ports::try_free()?));
    let outer = bind(if shape.has_nat { (Ipv4Addr::LOCALHOST, 0).into() } else { device })?;
    Ok(ShapedLink::between(shape, device, Box::new(bind_inner), outer))
}
