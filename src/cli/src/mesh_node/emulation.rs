//! The options that make `mesh-node` emulate a released peer implementation.

use crate::console::{Exit, Failure};
use clap::{Args, ValueEnum};
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::node::History;
use peat_gateway_mesh::node::profile::{PeatMesh, PeatProtocol, PeerProfile};

/// Arguments that control how the node behaves toward its peers.
#[derive(Args, Debug)]
pub(super) struct EmulationOptions {
    /// Released implementation to emulate
    #[arg(long, value_enum, default_value_t)]
    like: Like,
    /// Handshake variant; only with `--like peat-mesh-0.6` [default: versioned]
    #[arg(long, value_enum)]
    dialect: Option<DialectOption>,
    /// Consecutive failures after which the node permanently gives up on a peer, like
    /// CIRCUIT_FAILURE_THRESHOLD; only with `--like peat-mesh-0.6` or `peat-node` [default: 5]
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
    /// Unlike released implementations, always reads incoming frames and never gives up on a peer
    #[default]
    Gentle,
    /// Applications on peat-mesh 0.6, which offer everything every 5 seconds and block indefinitely on a peer
    /// that doesn't read
    #[value(name = "peat-mesh-0.6")]
    PeatMesh,
    /// Devices with peat-protocol 0.9.0-rc.1, such as ATAK plugins, which dial the gateway but can't be dialed by it
    PeatProtocol,
    /// peat-node, which pushes each change and never offers a document again
    PeatNode,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum DialectOption {
    /// The dialer sends the version first, as in 0.8.1 and later
    Versioned,
    /// The dialer sends nothing first, as before 0.8.1; such a node has to be dialed
    Unversioned,
    /// No handshake, as on nodes without a formation key
    Keyless,
}

impl EmulationOptions {
    pub(super) fn history(&self) -> History {
        match self.history {
            None => History::Default,
            Some(HistoryOption::Fresh) => History::Fresh,
            Some(HistoryOption::OneChange) => History::OneChange,
        }
    }

    /// Returns the peer profile.
    ///
    /// # Errors
    /// An option doesn't apply to the selected implementation.
    pub(super) fn profile(&self) -> Result<PeerProfile, Failure> {
        let dialect = match self.dialect {
            None | Some(DialectOption::Versioned) => Dialect::Versioned,
            Some(DialectOption::Unversioned) => Dialect::Unversioned,
            Some(DialectOption::Keyless) => Dialect::Keyless,
        };
        let published = PeatMesh::default();
        let failures_max = self.failures.unwrap_or(published.failures_max);
        match self.like {
            Like::PeatMesh => Ok(PeerProfile::PeatMesh(PeatMesh {
                dialect,
                pushes: true,
                failures_max,
                ..published
            })),
            Like::PeatNode if self.dialect.is_none() => {
                Ok(PeerProfile::PeatMesh(PeatMesh { failures_max, ..PeatMesh::peat_node() }))
            }
            Like::PeatNode => {
                Err(Failure::new(Exit::Usage, "--dialect requires --like peat-mesh-0.6"))
            }
            _ if self.dialect.is_some() || self.failures.is_some() => {
                let alone = "--dialect and --failures require --like peat-mesh-0.6";
                Err(Failure::new(Exit::Usage, alone))
            }
            Like::Gentle => Ok(PeerProfile::Gentle),
            Like::PeatProtocol => Ok(PeerProfile::PeatProtocol(PeatProtocol::default())),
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
        imitation: EmulationOptions,
    }

    fn profile(line: &str) -> Result<PeerProfile, Failure> {
        let line = Line::try_parse_from(format!("node {line}").split_whitespace());
        line.unwrap_or_else(|error| panic!("{error}")).imitation.profile()
    }

    #[test]
    fn like_option_selects_the_peer_profile_and_defaults_to_gentle() {
        assert_eq!(profile("").unwrap(), PeerProfile::Gentle);
        assert_eq!(profile("--like gentle").unwrap(), PeerProfile::Gentle);
        let device = PeerProfile::PeatProtocol(PeatProtocol::default());
        assert_eq!(profile("--like peat-protocol").unwrap(), device);
        assert_eq!(
            profile("--like peat-node").unwrap(),
            PeerProfile::PeatMesh(PeatMesh::peat_node())
        );
        let keyless = PeatMesh { dialect: Dialect::Keyless, pushes: true, ..PeatMesh::default() };
        let line = "--like peat-mesh-0.6 --dialect keyless";
        assert_eq!(profile(line).unwrap(), PeerProfile::PeatMesh(keyless));
        for line in
            ["--dialect versioned", "--failures 9", "--like peat-protocol --dialect keyless"]
        {
            assert_eq!(profile(line).unwrap_err().exit(), Exit::Usage, "{line}");
        }
    }
}
