//! Writes a list of devices as CSV.

use std::collections::BTreeSet;
use std::io;

use peat_gateway_api_types::DevicePresenceView;
use peat_gateway_api_types::audit::export::{BANNER_FIELD, text_cell};
use peat_gateway_api_types::labels::LABEL_HEADING_PREFIX;

use super::export::{BYTE_ORDER_MARK, csv_writer, time};

const DEVICE_COLUMNS: [&str; 6] =
    ["node_id", "endpoint_id", "state", "reason", "last_contact", "outstanding"];
const UNIT_COLUMNS: [&str; 5] = ["callsign", "latitude", "longitude", "doc_id", "last_modified"];

/// Returns a CSV file with a row per device, and a column per label. The classification banner's text, if any, is the last column.
///
/// # Errors
/// None in practice, because the file is written to memory.
pub fn devices_csv(
    devices: &[DevicePresenceView],
    with_units: bool,
    banner: Option<&str>,
) -> io::Result<Vec<u8>> {
    let mut file = BYTE_ORDER_MARK.to_vec();
    let mut table = csv_writer(&mut file);
    let unit_columns = UNIT_COLUMNS.into_iter().filter(|_| with_units);
    let labels: BTreeSet<&String> =
        devices.iter().flat_map(|device| device.labels.keys()).collect();
    let label_columns = labels.iter().map(|name| format!("{LABEL_HEADING_PREFIX}{name}"));
    let columns =
        DEVICE_COLUMNS.into_iter().chain(unit_columns).map(str::to_owned).chain(label_columns);
    table.write_record(columns.chain(banner.map(|_| BANNER_FIELD.to_owned())))?;
    for device in devices {
        let mut cells = vec![
            device.node_id.as_deref().map(text_cell),
            Some(text_cell(&device.endpoint_id)),
            Some(device.state.clone()),
            device.reason.clone(),
            device.last_contact.map(time),
            Some(device.outstanding.to_string()),
        ];
        if with_units {
            let unit = device.unit.as_ref();
            let position = unit.and_then(|unit| unit.position);
            cells.extend([
                unit.and_then(|unit| unit.callsign.as_deref()).map(text_cell),
                position.map(|at| at.latitude.to_string()),
                position.map(|at| at.longitude.to_string()),
                unit.map(|unit| text_cell(&unit.doc_id)),
                unit.map(|unit| time(unit.last_modified)),
            ]);
        }
        cells.extend(
            labels.iter().map(|name| device.labels.get(*name).map(|value| text_cell(value))),
        );
        let cells = cells.into_iter().map(Option::unwrap_or_default);
        table.write_record(cells.chain(banner.map(text_cell)))?;
    }
    table.flush()?;
    drop(table);
    Ok(file)
}
