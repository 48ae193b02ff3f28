//! Renders a snapshot's content, and the result of a restore.

use std::path::Path;

use peat_gateway_cluster::backup::{Backup, Inspection, NewCluster, RestoreOutcome};
use serde_json::{Value, json};

use crate::output::{self, Column, Format};

const SUMMARY: &[Column] = &[
    ("cluster", "/cluster_id"),
    ("index", "/applied_index"),
    ("term", "/applied_term"),
    ("state hash", "/state_hash"),
    ("rows", "/rows"),
    ("bytes", "/bytes"),
    ("format", "/format"),
    ("command version", "/command_version"),
    ("clock", "/clock_ms"),
    ("seal domain", "/seal_domain"),
    ("restored from", "/origin/cluster_id"),
    ("at index", "/origin/index"),
];

const MEMBERS: &[Column] = &[
    ("NODE", "/node_id"),
    ("NAME", "/name"),
    ("PEER ADDRESS", "/peer_address"),
    ("VOTER", "/voter"),
];

const SPACES: &[Column] = &[("KEY SPACE", "/space"), ("ROWS", "/rows"), ("BYTES", "/bytes")];

const NEW_CLUSTER: &[Column] = &[
    ("new cluster", "/cluster_id"),
    ("node", "/node_id"),
    ("first index", "/index"),
    ("state hash", "/state_hash"),
    ("rows", "/rows"),
    ("from cluster", "/from_cluster"),
    ("at index", "/from_index"),
    ("old data", "/retired"),
];

/// Renders a summary of a snapshot.
pub(crate) fn render_inspection(format: Format, inspection: &Inspection) -> String {
    let record = inspection_json(inspection);
    let list = |name: &str| record.get(name).and_then(Value::as_array).cloned().unwrap_or_default();
    match format {
        Format::Json => output::json(&record),
        Format::Table => format!(
            "{}\n{}\n{}",
            output::record(format, SUMMARY, &record),
            output::rows(format, MEMBERS, &list("members")),
            output::rows(format, SPACES, &list("spaces"))
        ),
    }
}

fn inspection_json(inspection: &Inspection) -> Value {
    let members = inspection.members.iter().map(|member| {
        json!({
            "node_id": member.node_id.to_string(),
            "name": member.name,
            "peer_address": member.peer_address,
            "voter": member.voter,
        })
    });
    let spaces = inspection
        .spaces
        .iter()
        .map(|space| json!({ "space": space.space, "rows": space.rows, "bytes": space.bytes }));
    let origin = inspection.origin.as_ref().map(|origin| {
        json!({
            "cluster_id": hex::encode(origin.cluster_id),
            "index": origin.index,
            "state_hash": origin.state_hash.to_string(),
            "generation": origin.generation,
            "restored_at": origin.restored_at,
        })
    });
    json!({
        "format": inspection.format,
        "cluster_id": inspection.cluster_id.map(hex::encode),
        "applied_index": inspection.applied_index,
        "applied_term": inspection.applied_term,
        "members": members.collect::<Vec<_>>(),
        "state_hash": inspection.state_hash.to_string(),
        "command_version": inspection.command_version,
        "seal_domain": inspection.seal_domain.map(hex::encode),
        "origin": origin,
        "clock_ms": inspection.clock_ms,
        "rows": inspection.rows,
        "spaces": spaces.collect::<Vec<_>>(),
        "bytes": inspection.bytes,
    })
}

/// Describes the new data directory, and the operator's next steps. `backup` has the options that a snapshot was
/// restored with, and is `None` if the state came from a node's disk.
pub(crate) fn render_outcome(
    format: Format,
    outcome: &RestoreOutcome,
    data_dir: &Path,
    backup: Option<Backup>,
) -> String {
    let RestoreOutcome::New(new) = outcome else {
        let text = "an earlier attempt was interrupted in its final step and has now been completed; nothing \
                    else was changed";
        return match format {
            Format::Json => output::json(&json!({ "completed": true })),
            // The earlier attempt's options apply, and they are unknown.
            Format::Table => format!(
                "{text}\n{}`cluster status` shows whether delivery and mesh observation are paused.\n",
                next_steps(data_dir, None)
            ),
        };
    };
    let record = new_json(new);
    match format {
        Format::Json => output::json(&record),
        Format::Table => {
            format!(
                "{}\n{}",
                output::record(format, NEW_CLUSTER, &record),
                next_steps(data_dir, backup)
            )
        }
    }
}

fn new_json(new: &NewCluster) -> Value {
    json!({
        "cluster_id": hex::encode(new.cluster_id),
        "node_id": new.node_id.to_string(),
        "index": new.index,
        "state_hash": new.state_hash.to_string(),
        "rows": new.rows,
        "from_cluster": hex::encode(new.from_cluster),
        "from_index": new.from_index,
        "retired": new.retired.as_ref().map(|path| path.display().to_string()),
    })
}

fn next_steps(data_dir: &Path, backup: Option<Backup>) -> String {
    let start = format!(
        "Start a node on {} with the old cluster's key (PEAT_KEK). It is a new single-node \
         cluster:\nnodes of the old cluster can't join it, and it rejects their requests. Other nodes join \
         with empty\ndata directories.\n",
        data_dir.display()
    );
    let Some(backup) = backup else { return start };
    let delivery = if backup.is_released {
        "Delivery and mesh observation start as soon as the node has replayed the recovery log.\nWithout one, the cluster stays held, and `cluster status` says what to do."
    } else {
        "Delivery and mesh observation are paused until `cluster release`, and `cluster status` lists what \
             to check first."
    };
    let tokens = if backup.keeps_tokens {
        "remain valid, even if they were used up or revoked later"
    } else {
        "are revoked"
    };
    format!("{start}{delivery}\nThe snapshot's enrollment and API tokens {tokens}.\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text used to describe the default options, whichever were specified.
    #[test]
    fn next_steps_depend_on_the_restore_options() {
        for (keeps_tokens, is_released) in
            [(false, false), (false, true), (true, false), (true, true)]
        {
            let text = next_steps(Path::new("data"), Some(Backup { keeps_tokens, is_released }));
            assert_eq!(text.contains("tokens are revoked"), !keeps_tokens, "{text}");
            assert_eq!(text.contains("cluster release"), !is_released, "{text}");
        }
        let from_disk = next_steps(Path::new("data"), None);
        assert!(!from_disk.contains("tokens") && !from_disk.contains("paused"), "{from_disk}");
    }
}
