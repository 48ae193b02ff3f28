//! Reads the old gateway's Postgres tables in one read-only transaction.

use std::path::PathBuf;

use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};
use peat_gateway_cdc::sinks::{PostgresError, PostgresReader};
use peat_gateway_cli::progress::ProgressMeter;
use peat_gateway_cli::{Exit, Failure};
use peat_gateway_cluster::backup::Progress;

use super::{Store, Table};

/// Maximum number of rows per round trip.
const FETCH_ROWS_MAX: usize = 5000;
/// Without `row_security = off`, a policy could hide rows instead of causing an error.
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL row_security = off";
/// Counts the sessions that may belong to a running gateway.
const OTHER_SESSIONS: &str = "SELECT count(*) FROM pg_stat_activity \
    WHERE datname = current_database() AND pid <> pg_backend_pid() AND usename IS NOT NULL";

#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error(transparent)]
    Postgres(#[from] PostgresError),
    #[error("it has no table `orgs`; check the database in the URL, and the user's search_path")]
    NoOrganizations,
    #[error("a row has the wrong columns")]
    Columns,
    #[error("a genesis is not binary data")]
    Genesis,
    #[error("`{0}` returned no number")]
    NoNumber(String),
}

/// Reads the database at `url`, with the certificates that the arguments name.
pub(super) async fn read(
    url: &str,
    arguments: &crate::Arguments,
    environment: &dyn super::Environment,
) -> Result<Store, Failure> {
    let pem = |file: &Option<PathBuf>| -> Result<_, Failure> {
        let Some(file) = file else { return Ok(None) };
        let unreadable =
            |error| crate::usage(format!("could not read {}: {error}", file.display()));
        Ok(Some(SecretText::new(environment.read_file(file).map_err(unreadable)?)))
    };
    let certificates = SinkCredentials {
        ca: pem(&arguments.server_ca)?,
        client_certificate: pem(&arguments.client_certificate)?,
        client_key: pem(&arguments.client_key)?,
        ..SinkCredentials::default()
    };
    let failure = |error: ReadError| {
        Failure::new(Exit::Failed, format!("could not read the old gateway's database: {error}"))
    };
    let reader = Box::pin(PostgresReader::connect(url, certificates))
        .await
        .map_err(|error| failure(error.into()))?;
    read_tables(&reader).await.map_err(failure)
}

async fn read_tables(reader: &PostgresReader) -> Result<Store, ReadError> {
    reader.query(BEGIN).await?;
    let mut store =
        Store { other_sessions: number(reader, OTHER_SESSIONS).await?, ..Store::default() };
    let mut tables = Vec::new();
    let mut progress = Progress { rows: 0, rows_total: 0 };
    for table in Table::ALL {
        let name = table.name();
        if number(reader, &format!("SELECT count(to_regclass('{name}'))")).await? > 0 {
            progress.rows_total += number(reader, &format!("SELECT count(*) FROM {name}")).await?;
            tables.push(table);
        } else if table == Table::Organizations {
            return Err(ReadError::NoOrganizations);
        }
    }
    let mut meter = ProgressMeter::new("reading");
    for table in tables {
        let name = table.name();
        let (id, value) = columns(table);
        reader
            .query(&format!(
                "DECLARE {name} NO SCROLL CURSOR FOR SELECT org_id, {id}, {value} FROM {name}"
            ))
            .await?;
        loop {
            let rows = reader.query(&format!("FETCH {FETCH_ROWS_MAX} FROM {name}")).await?;
            if rows.is_empty() {
                break;
            }
            progress.rows += rows.len() as u64;
            for row in rows {
                let [org, id, value] =
                    <[String; 3]>::try_from(row).map_err(|_| ReadError::Columns)?;
                let value = match table {
                    Table::Genesis => hex::decode(value).map_err(|_| ReadError::Genesis)?,
                    _ => value.into_bytes(),
                };
                store.add(table, &org, &id, value);
            }
            meter.show(progress);
        }
    }
    reader.query("ROLLBACK").await?;
    Ok(store)
}

/// Returns the expressions for a row's ID and value.
fn columns(table: Table) -> (&'static str, &'static str) {
    match table {
        Table::Organizations => ("org_id", "data"),
        Table::Formations => ("app_id", "data"),
        Table::Genesis => ("app_id", "encode(data, 'hex')"),
        Table::Tokens => ("token_id", "data"),
        Table::Rules => ("rule_id", "data"),
        Table::Providers => ("idp_id", "data"),
        Table::Sinks => ("sink_id", "data"),
        Table::Cursors => ("document_id", "''"),
        Table::Audit => ("audit_id", "data"),
    }
}

async fn number(reader: &PostgresReader, sql: &str) -> Result<u64, ReadError> {
    let rows = reader.query(sql).await?;
    let number = rows.iter().flatten().next().and_then(|text| text.parse().ok());
    number.ok_or_else(|| ReadError::NoNumber(sql.to_owned()))
}
