//! QUIC settings that keep a device's link quiet. (ADR 0061)

use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

use iroh::endpoint::{
    Controller, ControllerFactory, ControllerMetrics, QuicTransportConfig,
    QuicTransportConfigBuilder, RttEstimator,
};
use noq_proto::TransportConfig;
use noq_proto::congestion::CubicConfig;

/// Keep-alive interval. Just below the 5 s of devices, whose timers each keep-alive resets, so that only one side sends
/// them.
pub const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(4);
/// Maximum number of streams that a peer may have open. Further streams wait.
pub const PEER_STREAMS_MAX: u32 = 128;
/// The receive window of an unauthenticated connection. Small, so that outsiders can't exhaust memory.
pub const UNAUTHENTICATED_WINDOW_BYTES: u32 = 128 << 10;
/// Maximum number of unidirectional streams that a peer may have open. They carry heartbeats, which are
/// ignored.
const PEER_UNI_STREAMS_MAX: u32 = 8;
/// Receive windows per stream and per connection, in bytes. The stream window is small because the QUIC library
/// closes a connection with "too many gaps in stream buffer" if more than 2,048 packets of one stream are
/// unread, and a packet may hold 1,200 bytes.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// Pacing starts once this many packets are acknowledged, which is after the TLS handshake.
const UNPACED_ACKS: u32 = 4;
/// The pacing rate until then, in bytes per second. It allows bursts of four packets.
const HANDSHAKE_PACING_RATE: u64 = 500_000;

/// Returns the limits of any member.
pub(crate) fn of_member() -> QuicTransportConfigBuilder {
    QuicTransportConfig::builder()
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .default_path_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .max_concurrent_bidi_streams(PEER_STREAMS_MAX.into())
        .max_concurrent_uni_streams(PEER_UNI_STREAMS_MAX.into())
        .stream_receive_window(STREAM_WINDOW_BYTES.into())
        .receive_window(UNAUTHENTICATED_WINDOW_BYTES.into())
        .send_window(u64::from(CONNECTION_WINDOW_BYTES))
}

/// Returns the settings of the gateway.
pub(crate) fn of_gateway() -> QuicTransportConfig {
    // The gateway sends only small frames, and MTU probes would take 5 s of a 9.6 kbit/s link per connection.
    let builder = of_member().mtu_discovery_config(None);
    without_nat_traversal(builder.congestion_controller_factory(Arc::new(Factory))).build()
}

/// Stops an endpoint from negotiating NAT traversal.
///
/// On any path with a round trip above 10 ms, iroh repeats its hole punching every minute, with a dozen full packets.
/// That is several times the cost of an idle link, and gains nothing: the mesh has no relays, so every connection is
/// already direct. QUIC turns the extension off for a limit of 0, but iroh's setter ignores that value
/// (<https://github.com/n0-computer/iroh/issues/4023>), so this calls the setter of the configuration that it wraps.
#[expect(unsafe_code, reason = "iroh has no safe way to reach this setting")]
fn without_nat_traversal(mut builder: QuicTransportConfigBuilder) -> QuicTransportConfigBuilder {
    const {
        assert!(size_of::<QuicTransportConfigBuilder>() == size_of::<TransportConfig>());
        assert!(align_of::<QuicTransportConfigBuilder>() == align_of::<TransportConfig>());
    }
    // SAFETY: In the pinned version of iroh, the builder's only field is a `TransportConfig`. The two have the same
    // size, so that field is at offset 0. The reference ends before `builder` is used again.
    let config = unsafe { &mut *(&raw mut builder).cast::<TransportConfig>() };
    config.max_remote_nat_traversal_addresses(0);
    builder
}

/// CUBIC, which is the default, without pacing during the handshake.
///
/// A dialer that meets another identity closes the connection with two packets. noq 1.4 starts over with the first
/// whenever pacing delays the second, which it always does on a slow link: that sends about 110 full packets.
#[derive(Debug)]
struct UnpacedHandshake {
    cubic: Box<dyn Controller>,
    acks: u32,
}

struct Factory;

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let cubic = Arc::new(CubicConfig::default()).build(now, mtu);
        Box::new(UnpacedHandshake { cubic, acks: 0 })
    }
}

// CUBIC ignores the events that aren't forwarded.
impl Controller for UnpacedHandshake {
    fn metrics(&self) -> ControllerMetrics {
        let mut metrics = self.cubic.metrics();
        if self.acks < UNPACED_ACKS {
            metrics.pacing_rate = Some(HANDSHAKE_PACING_RATE);
        }
        metrics
    }

    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        number: u64,
        is_app_limited: bool,
        round_trip: &RttEstimator,
    ) {
        self.acks = self.acks.saturating_add(1);
        self.cubic.on_ack(now, sent, bytes, number, is_app_limited, round_trip);
    }

    fn on_congestion_event(
        &mut self,
        now: Instant,
        sent: Instant,
        is_persistent: bool,
        is_ecn: bool,
        lost_bytes: u64,
        largest_lost: u64,
    ) {
        self.cubic.on_congestion_event(now, sent, is_persistent, is_ecn, lost_bytes, largest_lost);
    }

    fn on_spurious_congestion_event(&mut self) {
        self.cubic.on_spurious_congestion_event();
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.cubic.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        self.cubic.window()
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self { cubic: self.cubic.clone_box(), acks: self.acks })
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This is what makes the cast sound, so it must hold for every new version of iroh.
    #[test]
    fn builder_wraps_only_a_transport_config_whose_nat_traversal_is_turned_off() {
        let before = format!("{:?}", of_member());
        assert!(before.starts_with("QuicTransportConfigBuilder(TransportConfig {"), "{before}");
        let (head, rest) = before.split_once("max_remote_nat_traversal_addresses: Some(").unwrap();
        let tail = rest.split_once(')').unwrap().1;
        assert_eq!(
            format!("{:?}", without_nat_traversal(of_member())),
            format!("{head}max_remote_nat_traversal_addresses: None{tail}")
        );
    }
}
