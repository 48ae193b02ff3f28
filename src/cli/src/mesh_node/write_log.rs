//! A record of every generated write. A device's saved state has only what it still holds.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use peat_gateway_mesh::node::{Change, MeshNode};
use serde_json::json;

/// Appends to a file, if there is one.
pub(super) struct WriteLog(Option<File>);

impl WriteLog {
    pub(super) fn open(path: Option<&Path>) -> io::Result<Self> {
        path.map(|path| File::options().create(true).append(true).open(path)).transpose().map(Self)
    }

    /// Writes a change, and logs the version that results.
    pub(super) fn write(&mut self, node: &MeshNode, change: &Change) -> io::Result<()> {
        // A change to a document that a peer has deleted is rejected. The workload continues with the next one.
        if let Err(error) = node.write(change) {
            tracing::debug!(%error, "failed to write a change");
            return Ok(());
        }
        let Some(file) = &mut self.0 else { return Ok(()) };
        let (Change::Put { key, .. }
        | Change::PutText { key, .. }
        | Change::DeleteLocally { key }
        | Change::SoftDelete { key, .. }
        | Change::Delete { key, .. }) = change;
        let (heads, content) =
            node.document(key).map(|document| (document.heads, document.json)).unzip();
        let heads: Vec<String> = heads.iter().flatten().map(ToString::to_string).collect();
        file.write_all(
            format!("{}\n", json!({"key": key, "heads": heads, "content": content})).as_bytes(),
        )
    }
}
