//! Finds the positions in `documents` again when a policy names other fields for them, because a document that doesn't
//! change has no event. The stored content is already decoded and redacted.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peat_gateway_state::ids::{AppId, DocumentKey};
use serde_json::{Value, json};
use tokio_postgres::Row;

use super::documents::blocking;
use super::positions::{self, Key};
use super::sql::{Sql, column};
use super::text::Charset;
use super::{locations, read_back};
use crate::location::{Locator, PositionRules};
use crate::sinks::Failure;

/// Events wait during a step, so it reads no further page after this long. The next check continues.
const STEP_DURATION_MAX: Duration = Duration::from_secs(1);
/// The value of [`Key::Rules`] while the rows follow different rules, so that undoing a change starts a pass too.
const MIXED: i64 = -1;

const MOVE: &str = "
    UPDATE {schema}.documents kept SET latitude = sent.latitude, longitude = sent.longitude
    FROM json_to_recordset($2::json) AS sent (app_id text, document_id text, latitude float8, longitude float8)
    WHERE (kept.org_id, kept.app_id, kept.document_id) = ($1, sent.app_id, sent.document_id)";

/// How far one connection has got through an organization's rows.
#[derive(Default)]
pub(super) struct Relocation {
    /// The token of the rules that it applies.
    rules: i64,
    /// The last row that it has read.
    app: String,
    key: String,
}

impl Relocation {
    /// Does nothing if the rows follow the current rules. Returns a warning if some still don't.
    pub(super) async fn step(
        &mut self,
        sql: &Sql,
        org: &str,
        locator: &Arc<Locator>,
        charset: &Charset,
    ) -> Result<Option<String>, Failure> {
        let locator = Arc::clone(locator);
        let rules = blocking(move || locator.rules()).await?;
        let token = rules.summary().map_or(0, |summary| positions::token(&summary));
        let [stored] = positions::read(sql, [Key::Rules(org)]).await?;
        if stored != MIXED || self.rules != token {
            *self = Self { rules: token, ..Self::default() };
        }
        if stored == token {
            return Ok(None);
        }
        let query = read_back::page_query(true);
        let started = Instant::now();
        while started.elapsed() < STEP_DURATION_MAX {
            sql.begin().await?;
            positions::lock(sql, &[Key::Generation(org)]).await?;
            let page = sql.query("read documents", &query, &[org, &self.app, &self.key]).await?;
            let mut moved = Vec::new();
            for row in &page {
                moved.extend(correction(row, &rules, charset)?);
            }
            sql.execute("update locations", MOVE, &[org, &json!(moved).to_string()]).await?;
            let progress = if page.is_empty() { token } else { MIXED };
            positions::write(sql, &[(Key::Rules(org), progress)]).await?;
            sql.commit().await?;
            let Some(last) = page.last() else { return Ok(None) };
            self.app = column(last, 0)?;
            self.key = column(last, 1)?;
        }
        Ok(Some(format!("{}.locations is being updated, because a policy has changed", sql.schema)))
    }
}

/// Returns a row's new position, if it has been located and the rules give another.
fn correction(
    row: &Row,
    rules: &PositionRules,
    charset: &Charset,
) -> Result<Option<Value>, Failure> {
    let app: &str = column(row, 0)?;
    let key: &str = column(row, 1)?;
    let content: Option<&str> = column(row, 2)?;
    let Some((content, stored)) = content.zip(locations::read(row, 4, key)?) else {
        return Ok(None);
    };
    let original = DocumentKey::from_trusted(charset.original_key(key));
    let position = rules.position(&AppId::from_trusted(app), &original, content.as_bytes());
    Ok((position != stored.position).then(|| {
        json!({
            "app_id": app,
            "document_id": key,
            "latitude": position.map(|at| at.latitude),
            "longitude": position.map(|at| at.longitude),
        })
    }))
}
