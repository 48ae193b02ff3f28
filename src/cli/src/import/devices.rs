//! Reads and validates the list of devices.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::path::Path;

use clap::ValueEnum as _;
use clap::builder::TypedValueParser as _;
use peat_gateway_api_types::Rights;
use peat_gateway_api_types::invisible_chars::is_invisible;
use peat_gateway_api_types::labels::parse_name;
use peat_gateway_config::duration;
use peat_gateway_config::duration::Unit;
use peat_gateway_crypto::ed25519;
use peat_gateway_state::record::{LISTED_DEVICES_MAX, TOKEN_LABEL_BYTES_MAX};

use super::labels::{self, Cell, Mapping};
use super::table::{self, ColumnNames, Row};
use crate::Failure;
use crate::credential_files::unusable;
use crate::grant::{self, Grant, Permission};
use crate::hexadecimal::hexadecimal;

/// Maximum size of the list. A larger file is rejected.
const FILE_BYTES_MAX: u64 = 32 << 20;
/// Maximum number of devices in the list. A longer list is rejected.
const ROWS_MAX: usize = LISTED_DEVICES_MAX as usize;
/// The start of a token's label, which the device's name follows. A later run finds the device's token by its label.
pub(super) const LABEL_PREFIX: &str = "import: ";
/// Maximum length of a name, so that the label fits.
const NAME_BYTES_MAX: usize = TOKEN_LABEL_BYTES_MAX - LABEL_PREFIX.len();

const COLUMNS: &[ColumnNames] = &[
    &["name", "device", "devicename", "deviceid", "node", "nodeid"],
    &["publickey", "pubkey"],
    &["tier"],
    &["permissions", "permission", "permit"],
    &["validfor"],
];

/// The rows of a file.
pub(super) struct List {
    pub(super) devices: Vec<Device>,
    pub(super) mapping: Mapping,
    /// Whether `device list --format csv` wrote the file. It then says nothing about credentials.
    pub(super) is_export: bool,
}

/// One row of the list.
pub(super) struct Device {
    pub(super) line: u64,
    pub(super) name: String,
    /// What the row requests, or why the row is invalid.
    pub(super) request: Result<Request, String>,
}

/// The credential that a row requests: a certificate if it has a key, and otherwise a token.
pub(super) struct Request {
    /// The key as 64 lowercase hexadecimal digits.
    pub(super) public_key: Option<String>,
    pub(super) rights: Rights,
    pub(super) certificate_validity_ms: Option<u64>,
    pub(super) labels: BTreeMap<String, Cell>,
}

impl Device {
    /// Returns the label of the device's token.
    pub(super) fn label(&self) -> String {
        format!("{LABEL_PREFIX}{}", self.name)
    }
}

/// Reads the list from a file, or from standard input for `-`. `defaults` applies to empty cells.
///
/// # Errors
/// The file as a whole is unusable. An invalid row is not an error.
pub(super) fn read(
    path: &Path,
    defaults: &Grant,
    label_columns: &[String],
) -> Result<List, Failure> {
    let table = if path == Path::new("-") {
        table::read(io::stdin(), FILE_BYTES_MAX, COLUMNS)
    } else {
        let file = File::open(path).map_err(|error| unusable(path, error))?;
        table::read(file, FILE_BYTES_MAX, COLUMNS)
    };
    let table = table.map_err(|why| unusable(path, why))?;
    let position =
        |heading: &str| table.header.iter().position(|one| one.eq_ignore_ascii_case(heading));
    let endpoint_ids = position("endpoint_id").filter(|_| position("outstanding").is_some());
    let is_export = endpoint_ids.is_some();
    // An export also has the devices that aren't in the inventory.
    let rows_max = if is_export { 10 * ROWS_MAX } else { ROWS_MAX };
    if table.rows.is_empty() {
        return Err(unusable(path, "it has no rows below the header"));
    }
    if table.rows.len() > rows_max {
        return Err(unusable(path, format!("it has more than {rows_max} rows; split it")));
    }
    let mapping = Mapping::new(&table.header, label_columns).map_err(|why| unusable(path, why))?;
    let ignored: Vec<_> = table.ignored.iter().filter(|heading| !mapping.has(heading)).collect();
    if !ignored.is_empty() && !is_export {
        let hint = if ignored.iter().any(|heading| parse_name(heading).is_ok()) {
            ", and --label COLUMN keeps another as a label"
        } else {
            ""
        };
        eprintln!(
            "note: ignoring the columns {ignored:?}; the known columns are name, public_key, tier, permissions and valid_for{hint}"
        );
    }
    let mut first_lines = HashMap::new();
    let devices = table.rows.iter().map(|row| {
        let name = match (endpoint_ids, row.cell("name")) {
            (Some(position), "") => labels::unescaped(row.cell_at(position)),
            (Some(_), name) => labels::unescaped(name),
            (None, name) => name.to_owned(),
        };
        let request = request(row, &name, defaults).and_then(|mut request| {
            request.labels = mapping.read(row, is_export)?;
            let key = request.public_key.clone().map(|key| ("public key", key));
            for (what, value) in [("name", name.clone())].into_iter().chain(key) {
                let first = *first_lines.entry((what, value)).or_insert(row.line);
                if first != row.line {
                    return Err(format!("line {first} has the same {what}"));
                }
            }
            Ok(request)
        });
        Device { line: row.line, name, request }
    });
    Ok(List { devices: devices.collect(), mapping, is_export })
}

fn request(row: &Row, name: &str, defaults: &Grant) -> Result<Request, String> {
    if row.is_too_long {
        let why = "the row has more cells than the header; quote cells that contain the separator";
        return Err(why.to_owned());
    }
    check_name(name)?;
    let cell = |column| Some(row.cell(column)).filter(|cell| !cell.is_empty());
    let tier = cell("tier").map(|text| {
        let word = text.to_lowercase();
        grant::tier().parse_ref(&clap::Command::new("tier"), None, OsStr::new(&word)).map_err(
            |_| format!("unknown tier {text:?}; use authority, infrastructure, endpoint or edge"),
        )
    });
    let permissions = cell("permissions").map(permissions).transpose()?;
    let validity = cell("validfor").map(|text| {
        duration::parse_or(text, Unit::Days)
            .map_err(|why| format!("invalid valid_for {text:?}: {why}"))
    });
    let request = Request {
        public_key: cell("publickey").map(public_key).transpose()?,
        rights: Rights {
            tier: tier.transpose()?.unwrap_or(defaults.tier),
            permissions: permissions.unwrap_or_else(|| defaults.permission_bits()),
        },
        certificate_validity_ms: validity.transpose()?.or(defaults.valid_for),
        labels: BTreeMap::new(),
    };
    if request.public_key.is_none() && request.certificate_validity_ms == Some(0) {
        return Err("valid_for can be 0 only in a row that has a public key".to_owned());
    }
    Ok(request)
}

fn check_name(name: &str) -> Result<(), String> {
    let why = if name.is_empty() {
        "the name is empty"
    } else if name.len() > NAME_BYTES_MAX {
        return Err(format!("the name is longer than {NAME_BYTES_MAX} bytes"));
    } else if name.contains(is_invisible) {
        "the name contains a line break or an invisible character"
    } else if !name.contains(char::is_alphanumeric) {
        "the name has no letter or digit; fix or delete the row"
    } else if name.starts_with('#') {
        "the name starts with #, like a comment or a formula error; fix or delete the row"
    } else if name.contains("E+") && name.replace(',', ".").parse::<f64>().is_ok() {
        "a spreadsheet has rounded this number; format the column as text and enter it again"
    } else {
        return Ok(());
    };
    Err(why.to_owned())
}

/// Parses a key. The error doesn't quote the cell, in case it holds a private key.
fn public_key(text: &str) -> Result<String, String> {
    let mut key = [0; 32];
    let digits = hexadecimal(text).ok().filter(|hex| hex::decode_to_slice(hex, &mut key).is_ok());
    let digits = digits.ok_or("the public key must be 64 hexadecimal digits, or empty")?;
    if !ed25519::is_valid_key(&key) {
        return Err("the public key is not a valid Ed25519 key; check it for typos".to_owned());
    }
    Ok(digits)
}

fn permissions(text: &str) -> Result<u32, String> {
    let words = text.split(|c: char| c.is_whitespace() || ",;|+".contains(c));
    let mut words = words.filter(|word| !word.is_empty() && !word.eq_ignore_ascii_case("none"));
    words.try_fold(0, |bits, word| match Permission::from_str(word, true) {
        Ok(permission) => Ok(bits | permission as u32),
        Err(_) => {
            Err(format!("unknown permission {word:?}; use relay, emergency, enroll, admin or none"))
        }
    })
}
