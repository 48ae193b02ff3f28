//! `cluster recover`: creates a new cluster from one that has permanently lost its quorum, or whose only node is corrupt.

use std::path::PathBuf;

use clap::Args;
use peat_gateway_cluster::backup::{self, Backup, Inspection, RecoverOptions, RecoveryPreview};
use peat_gateway_config::path_argument;
use serde_json::{Value, json};

use super::installed::{Installed, SnapshotSource, use_aws_credentials};
use super::output::{Column, Format};
use super::progress::ProgressMeter;
use super::snapshot::{operator, render_inspection, render_outcome};
use super::{Exit, Failure, output};

/// Maximum number of entries to list individually. The rest are only counted.
const LISTED_ENTRIES_MAX: usize = 50;
/// Number of state hash digits that the operator is asked to type.
const TYPED_DIGITS: usize = 12;

/// Arguments of `cluster recover`.
#[derive(Args, Debug)]
pub(super) struct Arguments {
    /// Data directory of the most up-to-date stopped node, which becomes the new cluster's first node [default: the
    /// configured one]
    #[arg(long, value_name = "DIR", value_parser = path_argument())]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    installed: Installed,
    /// If the data is unreadable, take the state from this snapshot file or s3:// URL. A directory or a prefix selects its
    /// newest backup
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    from_snapshot: Option<PathBuf>,
    /// Also keep the last log entries, which may never have been acknowledged
    #[arg(long, conflicts_with = "from_snapshot")]
    keep_unconfirmed_entries: bool,
    /// Recover and accept the data loss. Takes the state hash prefix shown by a run without this option
    #[arg(long, value_name = "STATE HASH")]
    i_accept_data_loss: Option<String>,
}

impl Arguments {
    /// Returns the snapshot to read, and the data directory if it exists, because a recovery never creates one.
    pub(super) fn snapshot_source(&mut self) -> Result<Option<SnapshotSource<'_>>, Failure> {
        let Some(location) = &mut self.from_snapshot else { return Ok(None) };
        use_aws_credentials(self.installed.aws_credentials.as_deref())?;
        let data_dir =
            Some(self.installed.data_dir(self.data_dir.as_deref())?).filter(|path| path.is_dir());
        Ok(Some(SnapshotSource { location, data_dir, installed: &self.installed, recovered: None }))
    }
}

const SURVEY: &[Column] = &[
    ("cluster", "/cluster_id"),
    ("node", "/node_id"),
    ("last applied", "/applied_index"),
    ("last committed", "/committed_index"),
    ("last log index", "/last_log_index"),
    ("lost from disk", "/lost_entries"),
    ("will keep up to", "/kept_index"),
    ("state hash", "/kept_hash"),
];

const MEMBERS: &[Column] = &[
    ("NODE", "/node_id"),
    ("NAME", "/name"),
    ("PEER ADDRESS", "/peer_address"),
    ("VOTER", "/voter"),
];

const ENTRIES: &[Column] = &[
    ("ENTRY", "/index"),
    ("TERM", "/term"),
    ("COMMITTED", "/committed"),
    ("KEPT", "/kept"),
    ("DESCRIPTION", "/what"),
];

/// Reports what recovery would keep, or recovers if the operator has accepted the data loss.
///
/// # Errors
/// The directory is unusable, or the data loss has not been accepted.
pub(super) fn run(arguments: Arguments, format: Format) -> Result<(), Failure> {
    let Arguments {
        data_dir,
        installed,
        from_snapshot,
        keep_unconfirmed_entries,
        i_accept_data_loss,
    } = arguments;
    let data_dir = installed.data_dir(data_dir.as_deref())?;
    let keep_unconfirmed = keep_unconfirmed_entries;
    let Some(accepted) = i_accept_data_loss else {
        let hash = match &from_snapshot {
            Some(file) => {
                let mut meter = ProgressMeter::new("inspecting");
                let inspection = backup::inspect(file, &mut |progress| meter.show(progress))?;
                output::write(&describe_snapshot(format, &inspection))?;
                inspection.state_hash.to_string()
            }
            None => {
                let survey = backup::preview_recovery(&data_dir, keep_unconfirmed)?;
                output::write(&render_survey(format, &survey))?;
                survey.kept_hash.to_string()
            }
        };
        let typed: String = hash.chars().take(TYPED_DIGITS).collect();
        return Err(Failure::new(
            Exit::Rejected,
            format!(
                "nothing was changed. Recover only if a majority of the members is permanently lost or \
                 corrupt, and no other\nnode has more data: anything missing from this node will be lost. To proceed, \
                 confirm with the state hash:\n  --i-accept-data-loss={typed}"
            ),
        ));
    };
    let restore_options = from_snapshot.is_some().then(Backup::default);
    let options = RecoverOptions { keep_unconfirmed, from_snapshot, accepted };
    let mut meter = ProgressMeter::new("recovering");
    let outcome = backup::recover(&data_dir, &options, &operator(), &mut |p| meter.show(p))?;
    Ok(output::write(&render_outcome(format, &outcome, &data_dir, restore_options))?)
}

/// Describes the snapshot that a recovery would use. The JSON is that of `snapshot inspect`.
fn describe_snapshot(format: Format, inspection: &Inspection) -> String {
    match format {
        Format::Json => render_inspection(format, inspection),
        Format::Table => format!(
            "the snapshot ends at index {} of cluster {}; all later writes will be lost\n",
            inspection.applied_index,
            inspection.cluster_id.map(hex::encode).unwrap_or_default()
        ),
    }
}

fn render_survey(format: Format, survey: &RecoveryPreview) -> String {
    let record = survey_json(survey);
    let list = |name: &str| record.get(name).and_then(Value::as_array).cloned().unwrap_or_default();
    if format == Format::Json {
        return output::json(&record);
    }
    let mut text = output::record(format, SURVEY, &record);
    text.push('\n');
    text.push_str(&output::rows(format, MEMBERS, &list("members")));
    let mut entries = list("pending");
    let count = entries.len();
    entries.truncate(LISTED_ENTRIES_MAX);
    if count > 0 {
        text.push('\n');
        text.push_str(&output::rows(format, ENTRIES, &entries));
        if count > entries.len() {
            text.push_str(&format!("… and {} more; -o json shows all\n", count - entries.len()));
        }
    }
    text.push('\n');
    text.push_str(&losses(survey));
    text
}

/// Describes what may be lost.
fn losses(survey: &RecoveryPreview) -> String {
    let discarded = survey.pending.iter().filter(|entry| !entry.kept).count();
    let risky = survey.pending.iter().filter(|entry| entry.kept && !entry.committed).count();
    let entries = |count| crate::words::counted(count, "entry", "entries");
    let mut text = String::from(
        "Data that only other nodes have will be lost. This may include the last acknowledged writes.\n",
    );
    if survey.lost_entries > 0 {
        text.push_str(&format!(
            "This disk has lost {} that it had acknowledged as durable. Another node or a backup may have more.\n",
            entries(survey.lost_entries)
        ));
    }
    if discarded > 0 {
        text.push_str(&format!(
            "{} will be discarded. This node doesn't know whether they reached a quorum, so some \
             may have\nbeen acknowledged. --keep-unconfirmed-entries keeps them all, including those that \
             never were.\n",
            entries(discarded as u64)
        ));
    }
    if risky > 0 {
        text.push_str(&format!(
            "{} that may never have been acknowledged will be kept.\n",
            entries(risky as u64)
        ));
    }
    text
}

fn survey_json(survey: &RecoveryPreview) -> Value {
    let members = survey.members.iter().map(|member| {
        json!({
            "node_id": member.node_id.to_string(),
            "name": member.name,
            "peer_address": member.peer_address,
            "voter": member.voter,
        })
    });
    let pending = survey.pending.iter().map(|entry| {
        json!({
            "index": entry.index,
            "term": entry.term,
            "committed": entry.committed,
            "kept": entry.kept,
            "what": entry.what,
        })
    });
    json!({
        "cluster_id": hex::encode(survey.cluster_id),
        "node_id": survey.node_id.to_string(),
        "members": members.collect::<Vec<_>>(),
        "applied_index": survey.applied_index,
        "applied_hash": survey.applied_hash.to_string(),
        "committed_index": survey.committed_index,
        "last_log_index": survey.last_log_index,
        "lost_entries": survey.lost_entries,
        "pending": pending.collect::<Vec<_>>(),
        "kept_index": survey.kept_index,
        "kept_hash": survey.kept_hash.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::ids::Hash32;

    use super::*;

    /// The sentence for tables used to be printed in either format.
    #[test]
    fn snapshot_is_described_in_the_selected_format() {
        let inspection = Inspection {
            format: 1,
            cluster_id: Some([1; 16]),
            applied_index: 42,
            applied_term: 2,
            members: Vec::new(),
            state_hash: Hash32([7; 32]),
            command_version: None,
            seal_domain: None,
            key_check: Vec::new(),
            origin: None,
            clock_ms: 0,
            rows: 0,
            spaces: Vec::new(),
            bytes: 0,
        };
        let json: Value =
            serde_json::from_str(&describe_snapshot(Format::Json, &inspection)).unwrap();
        assert_eq!(json["applied_index"], 42);
        assert_eq!(json["state_hash"], "07".repeat(32));
        assert!(describe_snapshot(Format::Table, &inspection).contains("ends at index 42"));
    }
}
