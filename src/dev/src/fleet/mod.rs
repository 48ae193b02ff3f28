//! The demo's fleet: mesh devices that run as tasks of this process, each with its own QUIC endpoint.
//!
//! ```text
//!   most devices ───────────────────────┐
//!   truck-2 ── slow link ───────────────┼──► the leader ──► file sink ──► ledger
//!   team-1, team-2 ──► relay-1 ─────────┘
//! ```
//!
//! A device writes one full-history document, so each write becomes an event and the [`ledger`] can account for it.

mod device;
mod ledger;
mod roster;
mod route;
pub(crate) mod setup;

use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use peat_gateway_client::{Client, requests};
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_mesh::node::NodeConfig;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::REFRESH_INTERVAL;
use crate::names::{FORMATION, ORG};
use crate::sink_tail::SinkTail;
use device::{Device, SLOW_LINK_KBITS, saved_sequence};
use ledger::Ledger;
pub(crate) use ledger::Tally;
use roster::{Link, RELAY, ROSTER, battery_of, index_of};

/// The length of the intermittent device's cycle, and the part in which it is out of range, in seconds.
const CYCLE_S: u64 = 90;
const OUT_OF_RANGE_S: Range<u64> = 10..40;

/// The running devices.
pub(crate) struct Fleet {
    shared: Arc<Shared>,
    devices: JoinSet<()>,
    /// Holds the task that polls the gateway, and aborts it when dropped.
    _polling: JoinSet<()>,
    /// The device whose link the user cuts or restores next.
    selected: usize,
}

/// What the devices' tasks and the screen share.
struct Shared(Mutex<State>);

struct State {
    started_at: Instant,
    /// The gateway's address, as the API last reported it.
    gateway: PeerAddress,
    /// In the order of [`ROSTER`].
    devices: [DeviceState; ROSTER.len()],
    is_stopping: bool,
}

#[derive(Default)]
struct DeviceState {
    ledger: Ledger,
    /// When a write was last found in the sink.
    delivered_at: Option<Instant>,
    is_cut: bool,
    /// The device's state, as the gateway last reported it.
    presence: Option<String>,
    /// The latest failure, until it is shown.
    error: Option<String>,
}

/// A device as it is displayed.
pub(crate) struct DeviceRow {
    pub(crate) name: &'static str,
    pub(crate) callsign: &'static str,
    pub(crate) link: String,
    pub(crate) is_link_down: bool,
    pub(crate) state: String,
    pub(crate) battery: u8,
    pub(crate) tally: Tally,
    pub(crate) is_selected: bool,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Returns why a device's link is down, if it is.
    fn outage(&self, device: usize) -> Option<&'static str> {
        if self.devices[device].is_cut {
            return Some("cut");
        }
        let is_out_of_range = ROSTER[device].link == Link::Intermittent
            && OUT_OF_RANGE_S.contains(&(self.started_at.elapsed().as_secs() % CYCLE_S));
        is_out_of_range.then_some("out-of-range")
    }
}

impl Fleet {
    /// Starts the devices, whose `configs` are in the order of [`ROSTER`]. They share the `rate` of writes.
    ///
    /// # Errors
    /// A socket can't be bound, or saved documents can't be read.
    async fn start(
        configs: Vec<NodeConfig>,
        rate: u32,
        client: Client,
        gateway: EndpointId,
        sink: &mut SinkTail,
    ) -> io::Result<Self> {
        let mut started: Vec<Device> = Vec::new();
        let mut states: [DeviceState; ROSTER.len()] = Default::default();
        for (index, mut config) in configs.into_iter().enumerate() {
            let relay = index_of(RELAY).filter(|_| ROSTER[index].link == Link::Relayed);
            config.peers.extend(relay.map(|relay| started[relay].node.address()));
            let device = Device::start(index, config).await?;
            states[index].ledger.record_written(saved_sequence(&device.node, index));
            started.push(device);
        }
        let shared = Arc::new(Shared(Mutex::new(State {
            started_at: Instant::now(),
            gateway: PeerAddress { id: gateway, sockets: Vec::new() },
            devices: states,
            is_stopping: false,
        })));
        let mut polling = JoinSet::new();
        polling.spawn(poll_gateway(client, Arc::clone(&shared)));
        let mut fleet = Self { shared, devices: JoinSet::new(), _polling: polling, selected: 0 };
        // The devices must not reuse a number that an earlier run delivered but didn't save.
        sink.poll(|line| fleet.record_event(line));
        let handles: Vec<_> = started.iter().map(|device| device.node.handle()).collect();
        for device in started {
            fleet.devices.spawn(device.run(Arc::clone(&fleet.shared), handles.clone(), rate));
        }
        Ok(fleet)
    }

    /// Accounts for a line of the file sink.
    pub(crate) fn record_event(&self, line: &str) {
        if let Some(delivery) = ledger::delivery(line) {
            let device = &mut self.shared.lock().devices[delivery.device];
            device.ledger.record_delivered(delivery.number);
            device.delivered_at = Some(Instant::now());
        }
    }

    /// Returns the devices' current status.
    pub(crate) fn rows(&self) -> Vec<DeviceRow> {
        let state = self.shared.lock();
        let row = |(index, device): (usize, &DeviceState)| {
            let member = &ROSTER[index];
            let outage = state.outage(index);
            let link = match (outage, member.link) {
                (Some(outage), _) => outage.to_owned(),
                (None, Link::Direct | Link::Intermittent) => "direct".to_owned(),
                (None, Link::Slow) => format!("{SLOW_LINK_KBITS}kbit/s"),
                (None, Link::Relayed) => format!("via-{RELAY}"),
            };
            let state = match (device.presence.as_deref(), member.link) {
                // It never has a connection to the gateway, but its heartbeat isn't overdue.
                (Some("disconnected"), Link::Relayed) => "relayed",
                (presence, _) => presence.unwrap_or("?"),
            };
            DeviceRow {
                name: member.name,
                callsign: member.callsign,
                link,
                is_link_down: outage.is_some(),
                state: state.to_owned(),
                battery: battery_of(index, unix_time_s()),
                tally: device.ledger.tally(),
                is_selected: index == self.selected,
            }
        };
        state.devices.iter().enumerate().map(row).collect()
    }

    /// Returns the totals of all devices.
    pub(crate) fn tally(&self) -> Tally {
        self.shared.lock().devices.iter().map(|device| device.ledger.tally()).sum()
    }

    /// Returns a message for each device that has had a failure since the last call.
    pub(crate) fn take_errors(&self) -> Vec<String> {
        let mut state = self.shared.lock();
        let devices = ROSTER.iter().zip(&mut state.devices);
        devices
            .filter_map(|(member, device)| {
                Some(format!("{}: {}", member.name, device.error.take()?))
            })
            .collect()
    }

    /// Moves the selection by a number of rows, wrapping around.
    pub(crate) fn select(&mut self, rows: isize) {
        self.selected = (self.selected + ROSTER.len()).saturating_add_signed(rows) % ROSTER.len();
    }

    /// Cuts or restores the link of the named device, or else of the selected one. Returns a message for the user.
    pub(crate) fn toggle_link(&self, name: Option<&str>) -> String {
        let selected = ROSTER[self.selected].name;
        let name = name.unwrap_or(selected);
        let Some(index) = index_of(name) else { return format!("there is no device {name:?}") };
        let device = &mut self.shared.lock().devices[index];
        device.is_cut = !device.is_cut;
        if device.is_cut {
            format!("cut the link of {name}, which keeps writing; press `c` to restore it")
        } else {
            format!("restored the link of {name}")
        }
    }

    /// Stops the devices. They save their documents, so the next run delivers the writes that are waiting.
    pub(crate) async fn stop(mut self) {
        self.shared.lock().is_stopping = true;
        // A panic has been printed where it happened.
        while self.devices.join_next().await.is_some() {}
    }
}

/// Keeps the gateway's address and the devices' states up to date. If a request fails, its values are left unchanged.
async fn poll_gateway(client: Client, shared: Arc<Shared>) {
    loop {
        if let Ok(formation) = client.call(requests::get_formation(ORG, FORMATION)).await {
            let addresses = formation.mesh_addresses.iter();
            shared.lock().gateway.sockets = addresses.filter_map(|one| one.parse().ok()).collect();
        }
        let listed = client.list(requests::list_devices(ORG, FORMATION)).await;
        if let Ok(listed) = listed.and_then(|devices| devices.decode()) {
            for (member, device) in ROSTER.iter().zip(&mut shared.lock().devices) {
                let found = listed.iter().find(|one| one.node_id.as_deref() == Some(member.name));
                device.presence = found.map(|one| one.state.clone());
            }
        }
        sleep(REFRESH_INTERVAL).await;
    }
}

fn unix_time_s() -> f64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}
