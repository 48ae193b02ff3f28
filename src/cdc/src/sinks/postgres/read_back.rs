//! Reads the tables for `sink verify`.

use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use tokio::sync::mpsc;

use super::sql::{Sql, column};
use super::text::Charset;
use super::{event_gaps, locations};
use crate::sinks::{Failure, Stored, StoredContent};

/// Returns the next 1,000 rows, or fewer once they take 1 MiB in storage. A row that is deleted but has content is
/// wrong whatever the gateway has, so it is returned in a form that equals neither.
const PAGE: &str = "
    SELECT app_id::text, document_id::text,
           CASE WHEN NOT deleted THEN coalesce(content::text, 'null')
                WHEN content IS NOT NULL THEN jsonb_build_object('deleted', true, 'content', content)::text END,
           sequence {selection}
    FROM (
        SELECT *, sum(pg_column_size(content)) OVER (
            ORDER BY app_id, document_id ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS bytes_before
        FROM (
            SELECT app_id, document_id, sequence, deleted, content {columns} FROM {schema}.documents
            WHERE org_id = $1 AND (app_id, document_id) > ($2, $3)
            ORDER BY app_id, document_id LIMIT 1000) next_rows) page
    WHERE coalesce(bytes_before, 0) < 1048576
    ORDER BY page.app_id, page.document_id";

/// Returns [`PAGE`], with the [location](locations::read) from the fifth column on if it is wanted.
pub(super) fn page_query(with_locations: bool) -> String {
    let added = locations::COLUMNS.iter().filter(|_| with_locations);
    let columns = String::from_iter(added.flat_map(|(name, _)| [", ", name]));
    let selection = if with_locations { locations::SELECTION } else { "" };
    PAGE.replace("{selection}", selection).replace("{columns}", &columns)
}

/// Sends every row of an organization to `found`, including those of formations that no longer exist. No transaction
/// stays open while the receiver is busy.
pub(super) async fn send_all(
    sql: &Sql,
    org: &OrgId,
    charset: &Charset,
    with_locations: bool,
    found: mpsc::Sender<Stored>,
) -> Result<(), Failure> {
    let query = page_query(with_locations);
    let mut histories = event_gaps::read(sql, org).await?;
    let mut app = String::new();
    let mut key = String::new();
    loop {
        let page = sql.read("read documents", &query, &[org.as_str(), &app, &key]).await?;
        if page.is_empty() {
            return Ok(());
        }
        for row in page {
            app = column(&row, 0)?;
            key = column(&row, 1)?;
            let newest = column(&row, 3)?;
            let history = histories.remove(&(app.clone(), key.clone()));
            let content = match column(&row, 2)? {
                None => StoredContent::Deleted,
                Some(_) if history.is_some_and(|history| history.lacks_events(newest)) => {
                    StoredContent::Inconsistent
                }
                Some(content) if with_locations => match locations::read(&row, 4, &key)? {
                    Some(location) => StoredContent::Located(content, location),
                    None => StoredContent::Inconsistent,
                },
                Some(content) => StoredContent::Document(content),
            };
            let stored = Stored {
                app: AppId::from_trusted(app.as_str()),
                document: DocumentKey::from_trusted(charset.original_key(&key).as_str()),
                content,
            };
            if found.send(stored).await.is_err() {
                return Ok(());
            }
        }
    }
}
