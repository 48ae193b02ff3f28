//! Lets the owner of a link reserve memory for a payload before it is read.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;

/// Memory that is set aside for a payload until this is dropped.
pub type Reservation = Box<dyn Any + Send + Sync>;

/// Waits until a payload of this many bytes may be read.
pub type Reserve =
    Arc<dyn Fn(usize) -> Pin<Box<dyn Future<Output = Reservation> + Send>> + Send + Sync>;

/// Payloads below this size in bytes are read without a reservation.
pub const RESERVED_BYTES_MIN: usize = 16 << 10;
