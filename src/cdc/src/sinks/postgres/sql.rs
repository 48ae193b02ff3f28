//! Runs statements in the sink's schema, and classifies their errors.
//!
//! Statements are unnamed and settings are local to a transaction, so a pooler such as PgBouncer may run each
//! transaction on a different server connection.

use futures_util::{FutureExt, TryFutureExt};
use tokio_postgres::error::DbError;
use tokio_postgres::types::{FromSql, ToSql, Type};
use tokio_postgres::{Error, Row};

use super::connector::Link;
use super::errors::{response, sqlstate, summary};
use crate::sinks::session::with_timeout;
use crate::sinks::{Failure, FailureClass};

/// Begins a transaction. A stalled writer that no successor ends must not hold its locks indefinitely, and an acknowledged batch
/// must be durable even if the server defaults to asynchronous commit.
const BEGIN: &str = "
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL idle_in_transaction_session_timeout = '60s';
    SET LOCAL statement_timeout = '14s';
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'";

/// A connection for one schema. Dropping it rolls back its transaction.
///
/// In a statement, `{schema}` stands for the schema. All parameters are text. `attempt` completes "could not …".
pub(super) struct Sql {
    link: Link,
    /// The statements that begin a transaction.
    begin: String,
    /// The schema's name, as it appears in messages.
    pub(super) schema: String,
    /// The schema's name as a quoted identifier.
    pub(super) quoted: String,
}

impl Sql {
    /// Wraps a connection. Each transaction starts with the statement `mark`, which may be empty.
    pub(super) fn new(link: Link, schema: &str, mark: &str) -> Self {
        Self {
            link,
            begin: format!("{BEGIN}; {mark}"),
            schema: schema.to_owned(),
            quoted: format!("\"{}\"", schema.replace('"', "\"\"")),
        }
    }

    /// Begins a transaction.
    pub(super) async fn begin(&self) -> Result<(), Failure> {
        self.script("begin a transaction", &self.begin).await.map_err(outage)
    }

    /// Commits the transaction. A deferred constraint may still reject a row.
    pub(super) async fn commit(&self) -> Result<(), Failure> {
        self.script("commit", "COMMIT").await
    }

    /// Runs statements that have no parameters.
    pub(super) async fn script(&self, attempt: &str, statements: &str) -> Result<(), Failure> {
        self.try_script(statements).await?.map_err(|error| self.failure(attempt, &error))
    }

    /// Like [`Sql::script`], for a caller that inspects the server's error. The outer error is a timeout.
    pub(super) async fn try_script(&self, statements: &str) -> Result<Result<(), Error>, Failure> {
        let statements = statements.replace("{schema}", &self.quoted);
        with_timeout(self.link.client.batch_execute(&statements).map(Ok)).await
    }

    /// Runs a statement and returns the number of rows that it wrote.
    pub(super) async fn execute(
        &self,
        attempt: &str,
        statement: &str,
        parameters: &[&str],
    ) -> Result<u64, Failure> {
        let statement = statement.replace("{schema}", &self.quoted);
        let parameters = typed(parameters);
        let response = self.link.client.execute_typed(&statement, &parameters);
        with_timeout(response.map_err(|error| self.failure(attempt, &error))).await
    }

    /// Runs a statement and returns its rows.
    pub(super) async fn query(
        &self,
        attempt: &str,
        statement: &str,
        parameters: &[&str],
    ) -> Result<Vec<Row>, Failure> {
        let statement = statement.replace("{schema}", &self.quoted);
        let parameters = typed(parameters);
        let response = self.link.client.query_typed(&statement, &parameters);
        with_timeout(response.map_err(|error| self.failure(attempt, &error))).await
    }

    /// Runs a statement that returns exactly one row.
    pub(super) async fn query_one(
        &self,
        attempt: &str,
        statement: &str,
        parameters: &[&str],
    ) -> Result<Row, Failure> {
        let row = self.query(attempt, statement, parameters).await?.pop();
        row.ok_or_else(|| Failure::down(format!("could not {attempt}: the server returned no row")))
    }

    /// Describes and classifies a statement's error.
    pub(super) fn failure(&self, attempt: &str, error: &Error) -> Failure {
        let cause = error.as_db_error();
        let is_rejection = cause.is_some_and(is_about_a_row);
        // An error about a row, or from a trigger, may quote values.
        let quoting = cause.filter(|cause| is_rejection || cause.where_().is_some());
        let mut reason = format!("could not {attempt} in schema {}", self.schema);
        reason += &match quoting {
            Some(cause) => {
                // A trigger can raise any text as the name.
                let name =
                    cause.constraint().filter(|_| cause.routine() != Some("exec_stmt_raise"));
                let name = name.map(|name| format!(", constraint {name}")).unwrap_or_default();
                format!(" (SQLSTATE {}{name})", sqlstate(cause))
            }
            None => format!(": {}", summary(error)),
        };
        if let Some(remedy) = cause.filter(|_| !is_rejection).and_then(remedy) {
            reason = format!("{reason}; {remedy}");
        }
        let class = if is_rejection { FailureClass::Rejected } else { FailureClass::Down };
        let failure = Failure::new(class, reason).ambiguous(!cause.is_some_and(affects_all_rows));
        match response(error) {
            Some(response) => failure.with_response(response),
            None => failure,
        }
    }
}

/// Returns a column of a result.
pub(super) fn column<'r, T: FromSql<'r>>(row: &'r Row, index: usize) -> Result<T, Failure> {
    row.try_get(index).map_err(|error| {
        Failure::down(format!(
            "could not read a result: {}; give the columns the types in tables.sql",
            summary(&error)
        ))
    })
}

/// Reclassifies the failure of a statement that no event can be blamed for.
pub(super) fn outage(failure: Failure) -> Failure {
    Failure { class: FailureClass::Down, ..failure }.ambiguous(false)
}

fn typed<'p>(parameters: &'p [&'p str]) -> Vec<(&'p (dyn ToSql + Sync), Type)> {
    parameters.iter().map(|text| (text as &(dyn ToSql + Sync), Type::TEXT)).collect()
}

/// Whether another row might have been accepted. A trigger can raise any SQLSTATE, so this lists the classes that
/// describe the server, the session or the statement instead.
fn is_about_a_row(error: &DbError) -> bool {
    match error.code().code().get(..2) {
        Some("08" | "25" | "26" | "28" | "3D" | "3F" | "40" | "53" | "57" | "58" | "F0" | "XX") => {
            false
        }
        // `RAISE` and row-level security use these classes too.
        Some("0A" | "42" | "55") => {
            matches!(error.routine(), Some("exec_stmt_raise" | "ExecWithCheckOptions"))
        }
        _ => true,
    }
}

/// Whether no row could have been written. One row can cause a timeout, a lock wait or a lost connection.
fn affects_all_rows(error: &DbError) -> bool {
    let code = error.code().code();
    error.where_().is_none()
        && (["25006", "53100", "57P01"].contains(&code)
            || ["3F", "42"].iter().any(|class| code.starts_with(class)))
}

fn remedy(error: &DbError) -> Option<&'static str> {
    Some(match error.code().code() {
        "25006" => {
            "point the sink at the primary, or list every server in its URL with target_session_attrs=read-write"
        }
        "42P01" | "3F000" => "the sink creates its missing tables on the next attempt",
        "42P10" => "add the primary keys in tables.sql, or wait for a restore to finish",
        "42703" | "42804" => "give the tables the columns in tables.sql",
        "53100" => "free disk space on the server",
        "55P03" | "57014" => "look for a session that locks the tables in pg_stat_activity",
        _ => return None,
    })
}
