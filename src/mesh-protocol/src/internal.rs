//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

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

/// Makes a link close the peer's finished streams together with its next frame, or else after `delay_max`.
pub fn hold_streams(link: &Link, delay_max: Duration) {
    link.sender().held.set_delay_max(delay_max);
}

/// Like [`Link::recv`], with the payload's reservation.
pub async fn receive_reserved(link: &mut Link) -> Option<(LinkEvent, Option<Reservation>)> {
    link.receive_reserved().await
}
