//! The options that make `mesh-node` imitate a published kind of node.

use clap::{Args, ValueEnum};
use peat_gateway_cli::{Exit, Failure};
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::node::History;
use peat_gateway_mesh::node::habits::{Habits, PeatMesh, PeatProtocol};

/// Arguments that say how the node treats its peers.
#[derive(Args, Debug)]
pub(super) struct Imitation {
    /// The kind of published node to imitate
    #[arg(long, value_enum, default_value_t)]
    like: Like,
    /// How the node authenticates; only with `--like peat-mesh-0.6` [default: versioned]
    #[arg(long, value_enum)]
    dialect: Option<Spoken>,
    /// After how many failures in a row it gives a peer up for ever, as CIRCUIT_FAILURE_THRESHOLD says to such nodes; only
    /// with `--like peat-mesh-0.6` [default: 5]
    #[arg(long, value_name = "N")]
    failures: Option<u32>,
    /// What a write does to a document's history [default: depends on --like]
    #[arg(long, value_enum)]
    history: Option<HistoryOption>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum HistoryOption {
    /// Every write starts an unrelated history, as in peat-protocol's typed collections
    Fresh,
    /// Latest-only documents are snapshots of a single change, as in peat-mesh since 0.9.0-rc.50
    OneChange,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum Like {
    /// Unlike published nodes, always reads incoming frames and never gives a peer up
    #[default]
    Gentle,
    /// Applications on peat-mesh 0.6: they offer everything every 5 seconds, and wait for ever on a peer that doesn't read
    #[value(name = "peat-mesh-0.6")]
    PeatMesh,
    /// Devices with peat-protocol 0.9.0-rc.1, such as ATAK plugins: they dial the gateway and can't be dialled by it
    PeatProtocol,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Spoken {
    /// The dialling side begins with the version, as since 0.8.1
    Versioned,
    /// The dialling side begins with nothing, as before 0.8.1: such a node has to be dialled
    Unversioned,
    /// No handshake, as on nodes without a formation key
    Keyless,
}

impl Imitation {
    pub(super) fn history(&self) -> History {
        match self.history {
            None => History::Default,
            Some(HistoryOption::Fresh) => History::Fresh,
            Some(HistoryOption::OneChange) => History::OneChange,
        }
    }

    /// Returns the habits.
    ///
    /// # Errors
    /// The dialect is not for such nodes.
    pub(super) fn habits(&self) -> Result<Habits, Failure> {
        let dialect = match self.dialect {
            None | Some(Spoken::Versioned) => Dialect::Versioned,
            Some(Spoken::Unversioned) => Dialect::Unversioned,
            Some(Spoken::Keyless) => Dialect::Keyless,
        };
        let published = PeatMesh::default();
        let failures_max = self.failures.unwrap_or(published.failures_max);
        match self.like {
            Like::PeatMesh => {
                Ok(Habits::PeatMesh(PeatMesh { dialect, pushes: true, failures_max, ..published }))
            }
            _ if self.dialect.is_some() || self.failures.is_some() => {
                let alone = "--dialect and --failures are only for nodes --like peat-mesh-0.6";
                Err(Failure::new(Exit::Usage, alone))
            }
            Like::Gentle => Ok(Habits::Gentle),
            Like::PeatProtocol => Ok(Habits::PeatProtocol(PeatProtocol::default())),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        imitation: Imitation,
    }

    fn habits(line: &str) -> Result<Habits, Failure> {
        let line = Line::try_parse_from(format!("node {line}").split_whitespace());
        line.unwrap_or_else(|error| panic!("{error}")).imitation.habits()
    }

    #[test]
    fn nodes_are_gentle_unless_they_are_like_others() {
        assert_eq!(habits("").unwrap(), Habits::Gentle);
        assert_eq!(habits("--like gentle").unwrap(), Habits::Gentle);
        let device = Habits::PeatProtocol(PeatProtocol::default());
        assert_eq!(habits("--like peat-protocol").unwrap(), device);
        let keyless = PeatMesh { dialect: Dialect::Keyless, pushes: true, ..PeatMesh::default() };
        let line = "--like peat-mesh-0.6 --dialect keyless";
        assert_eq!(habits(line).unwrap(), Habits::PeatMesh(keyless));
        for line in
            ["--dialect versioned", "--failures 9", "--like peat-protocol --dialect keyless"]
        {
            assert_eq!(habits(line).unwrap_err().exit(), Exit::Usage, "{line}");
        }
    }
}
