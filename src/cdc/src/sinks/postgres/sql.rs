//! Runs statements in the sink's schema, and classifies their errors.
//!
//! No statement or setting outlives its transaction, so a pooler such as PgBouncer may run each transaction on a
//! different server connection.
//!
//! A statement is sent when its future is first polled, so `join!` pipelines statements in the order of its arguments.
//! Check the results in that order: after an error, the later statements report only that the transaction is aborted.

use std::pin::pin;

use bytes::Bytes;
use futures_util::{FutureExt, SinkExt, TryFutureExt, join};
use tokio_postgres::error::DbError;
use tokio_postgres::types::{FromSql, ToSql, Type};
use tokio_postgres::{Error, Row};

use super::connector::Link;
use super::errors::{response, sqlstate, summary};
use crate::sinks::session::with_timeout;
use crate::sinks::{Failure, FailureClass};

/// Begins a transaction. A stalled writer that no successor ends must not hold its locks indefinitely, and an acknowledged batch
/// must be durable even if the server defaults to asynchronous commit.
///
/// Without sorting, `ORDER BY` selects an index (see [`super::lookups`]). A plan that still has to sort then seems costly
/// enough to compile, so compilation is turned off too. Postgres 12 has no incremental sort.
const BEGIN: &str = "
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL idle_in_transaction_session_timeout = '60s';
    SET LOCAL statement_timeout = '14s';
    SET LOCAL enable_sort = off;
    SET LOCAL jit = off;
    SELECT CASE WHEN current_setting('enable_incremental_sort', true) = 'on'
                THEN set_config('enable_incremental_sort', 'off', true) END,
           CASE WHEN current_setting('synchronous_commit') = 'off' THEN set_config('synchronous_commit', 'on', true) END";

/// A statement's parameter, with its type.
pub(super) type Parameter<'p> = (&'p (dyn ToSql + Sync), Type);

/// A connection for one schema. Dropping it rolls back its transaction.
///
/// In a statement, `{schema}` stands for the schema. Parameters are text unless they are typed. `attempt` completes "could not …".
pub(super) struct Sql {
    link: Link,
    /// The statements that begin a transaction.
    begin: String,
    /// The schema's name, as it appears in messages.
    pub(super) schema: String,
    /// The schema's name as a quoted identifier.
    pub(super) quoted: String,
    /// Whether the sink can read the physical addresses of the rows of `documents`.
    pub(super) has_row_addresses: bool,
}

impl Sql {
    /// Wraps a connection. Each transaction starts with the statement `mark`, which may be empty.
    pub(super) fn new(link: Link, schema: &str, mark: &str) -> Self {
        Self {
            link,
            begin: format!("{BEGIN}; {mark}"),
            schema: schema.to_owned(),
            quoted: format!("\"{}\"", schema.replace('"', "\"\"")),
            has_row_addresses: false,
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
        self.execute_typed(attempt, statement, &typed(parameters)).await
    }

    /// Like [`Sql::execute`], with parameters of any type.
    pub(super) async fn execute_typed(
        &self,
        attempt: &str,
        statement: &str,
        parameters: &[Parameter<'_>],
    ) -> Result<u64, Failure> {
        let statement = statement.replace("{schema}", &self.quoted);
        let response = self.link.client.execute_typed(&statement, parameters);
        with_timeout(response.map_err(|error| self.failure(attempt, &error))).await
    }

    /// Runs a statement and returns its rows.
    pub(super) async fn query(
        &self,
        attempt: &str,
        statement: &str,
        parameters: &[&str],
    ) -> Result<Vec<Row>, Failure> {
        self.query_typed(attempt, statement, &typed(parameters)).await
    }

    /// Like [`Sql::query`], with parameters of any type.
    pub(super) async fn query_typed(
        &self,
        attempt: &str,
        statement: &str,
        parameters: &[Parameter<'_>],
    ) -> Result<Vec<Row>, Failure> {
        let statement = statement.replace("{schema}", &self.quoted);
        let response = self.link.client.query_typed(&statement, parameters);
        with_timeout(response.map_err(|error| self.failure(attempt, &error))).await
    }

    /// Like [`Sql::query`] in a transaction of its own, for a statement that changes nothing.
    pub(super) async fn read(
        &self,
        attempt: &str,
        statement: &str,
        parameters: &[&str],
    ) -> Result<Vec<Row>, Failure> {
        let (begun, rows, ended) =
            join!(self.begin(), self.query(attempt, statement, parameters), self.commit());
        let rows = begun.and(rows)?;
        ended.map(|()| rows)
    }

    /// Runs `COPY … FROM STDIN` in the open transaction, and returns the number of rows. The outer error is a timeout.
    ///
    /// The connection is unusable after an error: if the server rejects the statement itself, the library receives one
    /// response more than it expects.
    pub(super) async fn copy(
        &self,
        statement: &str,
        data: Bytes,
    ) -> Result<Result<u64, Error>, Failure> {
        let statement = statement.replace("{schema}", &self.quoted);
        let copying = async {
            // The library prepares a named statement, and closes it before this call returns.
            let mut sink = pin!(self.link.client.copy_in(&statement).await?);
            sink.feed(data).await?;
            sink.finish().await
        };
        with_timeout(copying.map(Ok)).await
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

fn typed<'p>(parameters: &'p [&'p str]) -> Vec<Parameter<'p>> {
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
