//! Describes devices by their documents: callsign, position and latest values.

use std::time::Instant;

use peat_gateway_api_types::DevicePresenceView;
use peat_gateway_documents::query::{Source, UnitScan};

use super::Documents;
use super::queries::SCAN_TIME_MAX;
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Kind};

impl Documents {
    /// Sets the `unit` of each device that has a heartbeat or a document with a position.
    ///
    /// # Errors
    /// `not_found`, `query_too_slow`, `overloaded`.
    pub async fn add_units(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        devices: &mut [DevicePresenceView],
    ) -> Result<(), Error> {
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        // The text of a search isn't part of the target, so a pasted secret can't reach the audit log.
        let (mut session, _) = self.begin(call, org, app, "query", "*: units of devices").await?;
        let mut scan = UnitScan::new(devices);
        let began = Instant::now();
        let mut is_done = devices.is_empty();
        while !is_done {
            if began.elapsed() >= SCAN_TIME_MAX {
                let detail = format!(
                    "failed to find the devices' documents within {} s; try again, which is faster, or omit 'units'",
                    SCAN_TIME_MAX.as_secs()
                );
                return Err(Error::new(Kind::Conflict, "query_too_slow", detail));
            }
            let step =
                move |source: &mut Source<'_>, deadline| Ok((scan.step(source, deadline)?, scan));
            (session, (is_done, scan)) = session.step(step).await?;
        }
        for (device, unit) in devices.iter_mut().zip(scan.into_units()) {
            device.unit = unit;
        }
        Ok(())
    }
}
