//! Finds the positions in `documents` again when a policy names other fields for them, because a document that doesn't
//! change has no event. The stored content is already decoded and redacted.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peat_gateway_api_types::GeoPosition;
use peat_gateway_state::ids::{AppId, DocumentKey};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::document_rows::blocking;
use super::lookups::Keys;
use super::positions::{self, Key};
use super::sql::{Parameter, Sql, column};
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
    FROM unnest((SELECT $2), (SELECT $3), (SELECT $4), (SELECT $5)) AS sent (app_id, document_id, latitude, longitude),
    {found}";

/// A row's new position.
struct Correction<'r> {
    app: &'r str,
    key: &'r str,
    position: Option<GeoPosition>,
}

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
            write(sql, org, &moved).await?;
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

async fn write(sql: &Sql, org: &str, moved: &[Correction<'_>]) -> Result<(), Failure> {
    let latitudes = Vec::from_iter(moved.iter().map(|row| Some(row.position?.latitude)));
    let longitudes = Vec::from_iter(moved.iter().map(|row| Some(row.position?.longitude)));
    let others: [Parameter<'_>; 2] =
        [(&latitudes, Type::FLOAT8_ARRAY), (&longitudes, Type::FLOAT8_ARRAY)];
    let keys = Keys::from_iter(moved.iter().map(|row| (row.app, row.key)));
    keys.update(sql, "update locations", MOVE, org, &others).await.map(drop)
}

/// Returns a row's new position, if it has been located and the rules give another.
fn correction<'r>(
    row: &'r Row,
    rules: &PositionRules,
    charset: &Charset,
) -> Result<Option<Correction<'r>>, Failure> {
    let app: &str = column(row, 0)?;
    let key: &str = column(row, 1)?;
    let content: Option<&str> = column(row, 2)?;
    let Some((content, stored)) = content.zip(locations::read(row, 4, key)?) else {
        return Ok(None);
    };
    let original = DocumentKey::from_trusted(charset.original_key(key));
    let position = rules.position(&AppId::from_trusted(app), &original, content.as_bytes());
    Ok((position != stored.position).then_some(Correction { app, key, position }))
}
