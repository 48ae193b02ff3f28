//! Configuration of peat-node 0.4: reads a mesh's shared key, and prints the settings for a new device.

use std::io::Read as _;
use std::path::Path;

use clap::{Args, ValueEnum};
use peat_gateway_api_types::CredentialsView;
use peat_gateway_host::saved_text::decode;
use serde_json::Value;
use zeroize::Zeroizing;

use super::fields::{Field, field};
use super::{Exit, Failure};

/// Maximum size of a file with a shared key, in bytes.
const KEY_FILE_BYTES_MAX: u64 = 64 << 10;
/// peat-node's variable for the shared key.
const KEY_VARIABLE: &str = "PEAT_NODE_SHARED_KEY";
/// The port in peat-node's own examples.
const UDP_PORT_DEFAULT: u16 = 51071;

/// The options of `formation credentials` that select peat-node's settings.
#[derive(Args, Debug)]
pub(super) struct Settings {
    /// Print peat-node's settings instead: as flags, environment variables or Helm values
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub(super) peat_node: Option<Format>,
    /// The device's node ID. Without one, peat-node gets a new identity at each start
    #[arg(long, requires = "peat_node")]
    name: Option<String>,
    /// Where the device reaches the gateway [default: the formation's mesh addresses]
    #[arg(long, value_name = "HOST:PORT", requires = "peat_node")]
    address: Option<String>,
    /// Another peer of the device, as ID@HOST:PORT; repeatable. The settings replace the device's list of peers
    #[arg(long, value_name = "PEER", value_delimiter = ',', requires = "peat_node")]
    other_peer: Vec<String>,
    /// Leave the gateway out of the device's peers, so that an unreachable gateway can't delay its start. Add the device
    /// to the formation's static peers instead, or name its relay with --other-peer
    #[arg(long, requires = "name", conflicts_with = "address")]
    no_dial: bool,
    /// The device's UDP port, at which the gateway redials it; 0 leaves it to peat-node, which picks a new one at
    /// each start
    #[arg(long, value_name = "PORT", requires = "peat_node", default_value_t = UDP_PORT_DEFAULT)]
    udp_port: u16,
}

/// A way to configure peat-node.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Format {
    /// Command-line flags
    Flags,
    /// Lines for /etc/peat-node/peat-node.env
    Env,
    /// Values for peat-node's Helm chart
    Helm,
}

impl Settings {
    /// Renders the settings from the response of `GET …/credentials`.
    pub(super) fn render(&self, format: Format, credentials: &Value) -> Result<String, Failure> {
        let required = |field: Field<String>| {
            field.decode(credentials).ok_or_else(|| {
                Failure::new(Exit::Failed, "the gateway doesn't export a shared key; upgrade it")
            })
        };
        let app_id = required(field!(CredentialsView: device_app_id))?;
        let key = required(field!(CredentialsView: shared_key))?;
        let gateway = required(field!(CredentialsView: gateway_id))?;
        let addresses = match &self.address {
            Some(address) => vec![address.clone()],
            None => field!(CredentialsView: mesh_addresses).decode(credentials).unwrap_or_default(),
        };
        if addresses.is_empty() && !self.no_dial {
            let remedy = "the gateway doesn't know where devices reach it; pass --address, or set \
                          PEAT_MESH_ADVERTISE on the gateway";
            return Err(Failure::new(Exit::Usage, remedy));
        }
        if addresses.len() > 1 && !self.no_dial {
            eprintln!(
                "warning: peat-node tries these addresses in turn, and waits up to 90 s for each follower; \
                 pass one DNS name for all gateway nodes as --address"
            );
        }
        // peat-node dials its peers in turn, so the others don't wait for the gateway.
        let of_gateway = addresses.iter().map(|address| format!("{gateway}@{address}"));
        let others = self.other_peer.iter().map(|peer| peer.trim().to_owned());
        let peers: Vec<_> = others.chain(of_gateway.filter(|_| !self.no_dial)).collect();
        let peers = Some(peers).filter(|peers| !peers.is_empty());
        let port = Some(self.udp_port).filter(|port| *port != 0);
        let settings: [(&str, &str, &str, Value); 6] = [
            ("node-id", "PEAT_NODE_NODE_ID", "nodeId", self.name.clone().into()),
            ("app-id", "PEAT_NODE_APP_ID", "appId", app_id.into()),
            ("shared-key", KEY_VARIABLE, "sharedKey", key.into()),
            ("peer", "PEAT_NODE_PEERS", "peers", peers.into()),
            ("iroh-udp-port", "PEAT_NODE_IROH_UDP_PORT", "irohUdpPort", port.into()),
            // The gateway never finishes a file transfer, and would use up the sender's four slots.
            (
                "attachment-queue-when-full",
                "PEAT_NODE_ATTACHMENT_QUEUE_WHEN_FULL",
                "attachment:\n  queueWhenFull",
                true.into(),
            ),
        ];
        let present = settings.into_iter().filter(|(.., value)| !value.is_null());
        let lines = present.map(|(flag, variable, helm, value)| match format {
            Format::Flags if value == true => format!("--{flag}"),
            Format::Flags => format!("--{flag}={}", shell_word(&plain(&value))),
            Format::Env => format!("{variable}={}", shell_word(&plain(&value))),
            // JSON is valid YAML, and keeps a name such as `007` or `no` a string.
            Format::Helm => format!("{helm}: {value}"),
        });
        let separator = if matches!(format, Format::Flags) { " " } else { "\n" };
        Ok(lines.collect::<Vec<_>>().join(separator) + "\n")
    }
}

/// Renders a value as peat-node reads it from a flag or a variable.
fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// Quotes text for a shell, unless it is safe as it is: Docker's `--env-file` doesn't remove quotes.
fn shell_word(text: &str) -> String {
    let is_safe =
        |character: char| character.is_ascii_alphanumeric() || "+,-./:=@_".contains(character);
    if !text.is_empty() && text.chars().all(is_safe) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

/// Reads a shared key from a file, or from stdin for `-`.
pub(super) fn read_shared_key(path: &Path) -> Result<Zeroizing<String>, Failure> {
    read_key("shared key", KEY_VARIABLE, path)
}

/// Reads the key that peat-node takes from `variable`, and that error messages call `name`.
pub(super) fn read_key(
    name: &str,
    variable: &str,
    path: &Path,
) -> Result<Zeroizing<String>, Failure> {
    let failure = |reason: &dyn std::fmt::Display| {
        Failure::new(
            Exit::Usage,
            format!("failed to read the {name} from {}: {reason}", path.display()),
        )
    };
    let mut bytes = Zeroizing::new(Vec::new());
    let read = if path == Path::new("-") {
        std::io::stdin().take(KEY_FILE_BYTES_MAX + 1).read_to_end(&mut bytes)
    } else {
        std::fs::File::open(path)
            .and_then(|file| file.take(KEY_FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
    };
    if read.map_err(|error| failure(&error))? as u64 > KEY_FILE_BYTES_MAX {
        return Err(failure(&"the file is over 64 KiB"));
    }
    find_key(&bytes, variable).map_err(|reason| failure(&reason))
}

/// Finds the key in a file that holds only the key, or in peat-node's environment file.
fn find_key(file: &[u8], variable: &str) -> Result<Zeroizing<String>, String> {
    let text = decode(file).map_err(|_| "the file is not text; it must hold the key in base64")?;
    // As in a shell, the last assignment wins.
    let assigned = text.lines().rev().find_map(|line| {
        let (name, value) = line.split_once('=')?;
        (name.trim().trim_start_matches("export ").trim() == variable).then_some(value)
    });
    if assigned.is_none() && text.contains("PEAT_NODE_") {
        return Err(format!("the file doesn't set {variable}"));
    }
    let key = assigned.map_or(&*text, |value| value.split('#').next().unwrap_or_default());
    Ok(Zeroizing::new(key.trim().trim_matches(['"', '\'']).split_ascii_whitespace().collect()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn key_is_found_in_files_as_people_save_them() {
        for file in [
            "AQID+w==",
            "\u{feff} AQID+w== \r\n",
            "AQID\n+w==\n",
            "# PEAT_NODE_SHARED_KEY=\nPEAT_NODE_APP_ID=a\r\nPEAT_NODE_SHARED_KEY=AQID+w==\r\n",
            "export PEAT_NODE_SHARED_KEY = \"AQID+w==\" # field\n",
        ] {
            assert_eq!(*find_key(file.as_bytes(), KEY_VARIABLE).unwrap(), "AQID+w==", "{file:?}");
        }
        assert!(find_key(b"# PEAT_NODE_SHARED_KEY=AQID\n", KEY_VARIABLE).is_err());
    }

    #[test]
    fn other_peers_come_before_the_gateway_and_a_device_that_is_dialed_keeps_its_own() {
        let credentials = json!({
            "device_app_id": "a", "shared_key": "k", "gateway_id": "ab", "mesh_addresses": ["gw:1"],
        });
        let peers = |other_peer, no_dial| {
            let (peat_node, name, address) = Default::default();
            let settings = Settings { peat_node, name, address, other_peer, no_dial, udp_port: 7 };
            let text = settings.render(Format::Env, &credentials).ok().unwrap();
            text.lines().find_map(|line| line.strip_prefix("PEAT_NODE_PEERS=").map(str::to_owned))
        };
        assert_eq!(peers(vec![" cd@b:2".into()], false).unwrap(), "cd@b:2,ab@gw:1");
        assert_eq!(peers(vec!["cd@b:2".into()], true).unwrap(), "cd@b:2");
        assert_eq!(peers(Vec::new(), true), None);
    }

    #[test]
    fn settings_are_quoted_for_their_format() {
        let credentials = json!({
            "device_app_id": "007", "shared_key": "A+/=", "gateway_id": "ab", "mesh_addresses": ["gw:1"],
        });
        let name = Some("it's $HOME".into());
        let (peat_node, address, other_peer, no_dial) = Default::default();
        let settings = Settings { peat_node, name, address, other_peer, no_dial, udp_port: 7 };
        let render = |format| settings.render(format, &credentials).ok().unwrap();
        let name = r"'it'\''s $HOME'";
        assert_eq!(
            render(Format::Flags),
            format!(
                "--node-id={name} --app-id=007 --shared-key=A+/= --peer=ab@gw:1 --iroh-udp-port=7 \
                 --attachment-queue-when-full\n"
            )
        );
        assert_eq!(
            render(Format::Env),
            format!(
                "PEAT_NODE_NODE_ID={name}\nPEAT_NODE_APP_ID=007\nPEAT_NODE_SHARED_KEY=A+/=\nPEAT_NODE_PEERS=ab@gw:1\n\
                 PEAT_NODE_IROH_UDP_PORT=7\nPEAT_NODE_ATTACHMENT_QUEUE_WHEN_FULL=true\n"
            )
        );
        assert_eq!(
            render(Format::Helm),
            "nodeId: \"it's $HOME\"\nappId: \"007\"\nsharedKey: \"A+/=\"\npeers: [\"ab@gw:1\"]\n\
             irohUdpPort: 7\nattachment:\n  queueWhenFull: true\n"
        );
    }
}
