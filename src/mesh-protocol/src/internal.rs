//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;

use crate::link::{Link, LinkEvent};

/// Memory that is set aside for a payload until this is dropped.
pub type Reservation = Box<dyn Any + Send + Sync>;

/// Waits until a payload of this many bytes may be read.
pub type Reserve =
    Arc<dyn Fn(usize) -> Pin<Box<dyn Future<Output = Reservation> + Send>> + Send + Sync>;

/// Payloads below this size in bytes are read without a reservation.
pub const RESERVED_BYTES_MIN: usize = 16 << 10;

/// Makes a link reserve memory for each further payload before it reads it. Only the first call has an effect.
pub fn reserve_payloads(link: &Link, reserve: Reserve) {
    link.reserve.get_or_init(|| reserve);
}

/// Like [`Link::recv`], with the payload's reservation.
pub async fn receive_reserved(link: &mut Link) -> Option<(LinkEvent, Option<Reservation>)> {
    link.receive_reserved().await
}
