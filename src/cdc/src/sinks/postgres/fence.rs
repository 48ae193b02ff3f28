//! Ends the transaction that a former leader has left open.
//!
//! A leader that loses power closes no connection, so its transaction would keep the organization's lock until the server
//! times it out. No timeout tells that from a slow transaction, but the epoch does. Each transaction therefore holds a
//! shared advisory lock that names its epoch, and blocks nobody.

use peat_gateway_state::ids::Epoch;

use super::positions::token;
use super::sql::Sql;

/// `pg_locks` shows a lock's two keys as unsigned numbers. Epochs are compared modulo 2³², as in RFC 1982.
const END_FORMER: &str = "
    SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_stat_activity USING (pid)
    WHERE locktype = 'advisory' AND objsubid = 2 AND classid::bigint = $1::bigint
      AND (($2::bigint - objid::bigint) & 4294967295) BETWEEN 1 AND 2147483647
      AND usename = session_user AND datname = current_database()";

/// The keys of a leader's advisory lock for one organization.
#[derive(Clone, Copy)]
pub(super) struct Fence {
    lineage: u32,
    epoch: u32,
}

impl Fence {
    /// Only the epochs of one lineage are comparable. Both numbers are truncated.
    pub(super) fn new(lineage: &str, epoch: Epoch) -> Self {
        Self { lineage: token(lineage) as u32, epoch: epoch.0 as u32 }
    }

    /// Returns the statement that marks a transaction.
    pub(super) fn mark(self) -> String {
        let lineage = self.lineage.cast_signed();
        let epoch = self.epoch.cast_signed();
        format!("SELECT pg_advisory_xact_lock_shared({lineage}, {epoch})")
    }

    /// Ends the transactions of earlier epochs. If the server forbids that, their timeout ends them.
    pub(super) async fn end_former(self, sql: &Sql) {
        let keys = [self.lineage, self.epoch].map(|key| key.to_string());
        let attempt = "end a former leader's transaction";
        if let Err(failure) = sql.query(attempt, END_FORMER, &[&keys[0], &keys[1]]).await {
            tracing::warn!(reason = failure.reason, "a failover may delay this sink by a minute");
        }
    }
}
