//! The rows of the table `positions`. Keeping all bookkeeping there requires no further tables or privileges.
//!
//! | `writer` | `sequence` |
//! |---|---|
//! | `SINK/ROUND` | The highest sequence that the sink has written in this round. |
//! | `SINK/ROUND:late` | The number of transactions that wrote something without raising that sequence. |
//! | `ORG:generation` | A token that changes when rows are found missing, so that every sink in the schema repairs. |
//! | `ORG:lineage` | A token for the history that the organization's sequences belong to. |
//! | `ORG:family` | If that lineage began with a restore, a token for the cluster that it descends from. |
//! | `ORG:takeover` | A token for the latest unrelated lineage that was replaced, -1 after a restore, or 0 once no rows from before remain. |
//! | `ORG:retired:LINEAGE` | -1 if another lineage has replaced this one. |
//! | `ORG:rules` | A token for the policies by which the positions in `documents` were found, or 0 if none names their fields. |
//!
//! A missing row reads as 0. Tokens are negative, so that they aren't mistaken for sequences.

use std::collections::BTreeMap;

use peat_gateway_crypto::sha256;
use serde_json::json;

use super::sql::{Sql, column};
use crate::sinks::Failure;

/// `DO UPDATE` locks an existing row even if its condition is false.
const LOCK: &str = "
    INSERT INTO {schema}.positions (writer, sequence) SELECT json_array_elements_text($1::json), 0
    ON CONFLICT (writer) DO UPDATE SET sequence = 0 WHERE false";

const READ: &str = "
    SELECT writer::text, sequence::bigint FROM {schema}.positions
    WHERE writer = ANY (ARRAY(SELECT json_array_elements_text($1::json)))";

const WRITE: &str = "
    INSERT INTO {schema}.positions (writer, sequence) SELECT key, value::bigint FROM json_each_text($1::json)
    ON CONFLICT (writer) DO UPDATE SET sequence = excluded.sequence";

const RENEW_ALL: &str =
    "UPDATE {schema}.positions SET sequence = $1::bigint WHERE writer LIKE '%:generation'";

/// Names a row.
#[derive(Clone, Copy)]
pub(super) enum Key<'k> {
    Position(&'k str),
    Late(&'k str),
    Generation(&'k str),
    Lineage(&'k str),
    Family(&'k str),
    Takeover(&'k str),
    Retired(&'k str, i64),
    Rules(&'k str),
}

impl Key<'_> {
    /// Returns the row's `writer`.
    pub(super) fn name(self) -> String {
        match self {
            Key::Position(writer) => writer.to_owned(),
            Key::Late(writer) => format!("{writer}:late"),
            Key::Generation(org) => format!("{org}:generation"),
            Key::Lineage(org) => format!("{org}:lineage"),
            Key::Family(org) => format!("{org}:family"),
            Key::Takeover(org) => format!("{org}:takeover"),
            Key::Retired(org, lineage) => format!("{org}:retired:{lineage:x}"),
            Key::Rules(org) => format!("{org}:rules"),
        }
    }
}

/// Creates rows if they are missing, and locks them until the transaction ends.
pub(super) async fn lock(sql: &Sql, keys: &[Key<'_>]) -> Result<(), Failure> {
    let names = json!(keys.iter().map(|key| key.name()).collect::<Vec<_>>()).to_string();
    sql.execute("lock the position", LOCK, &[&names]).await.map(drop)
}

/// Returns the values of rows.
pub(super) async fn read<const N: usize>(
    sql: &Sql,
    keys: [Key<'_>; N],
) -> Result<[i64; N], Failure> {
    let names = keys.map(Key::name);
    let parameter = json!(names.as_slice()).to_string();
    let mut found = BTreeMap::<String, i64>::new();
    for row in sql.query("read the position", READ, &[&parameter]).await? {
        found.insert(column(&row, 0)?, column(&row, 1)?);
    }
    Ok(names.map(|name| found.get(&name).copied().unwrap_or(0)))
}

/// Sets the values of rows. The caller must hold the lock on [`Key::Generation`].
pub(super) async fn write(sql: &Sql, values: &[(Key<'_>, i64)]) -> Result<(), Failure> {
    let values: BTreeMap<_, _> = values.iter().map(|(key, value)| (key.name(), *value)).collect();
    let parameter = json!(values).to_string();
    sql.execute("write the position", WRITE, &[&parameter]).await.map(drop)
}

/// Makes every sink that has written to the schema repair it.
pub(super) async fn renew_all_generations(sql: &Sql) -> Result<(), Failure> {
    sql.execute("record the new tables", RENEW_ALL, &[&random_token().to_string()]).await.map(drop)
}

/// Returns a new token. Unlike a counter, it doesn't repeat after a restore.
pub(super) fn random_token() -> i64 {
    fastrand::i64(..-1)
}

/// Returns the token for a text, such as a lineage.
pub(super) fn token(text: &str) -> i64 {
    let digest = sha256::digest(text);
    digest.iter().take(8).fold(0, |token, byte| (token << 8) | i64::from(*byte)) | i64::MIN
}
