//! A store as one table of PostgreSQL.
//!
//! The head's row counts the commits. A writer locks it first, so writers take turns, and the rows
//! above a revision are exactly what has changed since. No statement is prepared and no setting
//! outlasts a transaction, so a pooler may stand in between.

mod address;
mod connect;

pub(crate) use address::Address;

use crate::{
    error::Error,
    head::{HEAD, Tagger},
    record::{Change, Kind, MAX_REVISION, Query, Record, Snapshot},
    timing::{DATABASE_SILENCE, IDLE_TURN, LOCK_WAIT},
};
use connect::{Connector, STANDBY};
use deadpool::managed::{Object, Pool, PoolError};
use futures_util::TryStreamExt;
use std::{pin::pin, sync::Arc};
use tokio::time::timeout;
use tokio_postgres::{
    Row,
    error::SqlState,
    types::{ToSql, Type},
};

/// The connections to a database.
pub(crate) struct Database {
    pool: Pool<Connector>,
    place: Arc<str>,
}

/// A connection. If it is dropped in a statement or a transaction, it is closed, which rolls back.
pub(crate) struct Connection {
    link: Option<Object<Connector>>,
    place: Arc<str>,
    is_busy: bool,
    is_in_transaction: bool,
}

type Parameters<'a> = &'a [(&'a (dyn ToSql + Sync), Type)];

impl Database {
    /// Reads the settings. It connects only when it is used.
    pub(crate) fn new(url: &str) -> Result<Self, Error> {
        let address = Address::parse(url)?;
        address.load()?;
        let place = address.to_string().into();
        let pool = Pool::builder(Connector(address)).max_size(MAX_CONNECTIONS).build();
        Ok(Self { pool: pool.expect("it has no timeouts"), place })
    }

    /// Reads outside a transaction. A firewall may have cut all idle connections, so a failure
    /// closes them, and a new one gets a second attempt.
    pub(crate) async fn read(&self, query: Query<'_>) -> Result<Snapshot, Error> {
        let first = self.connect().await?.read(query).await;
        if !matches!(first, Err(Error::Away(_))) {
            return first;
        }
        self.pool.retain(|_, _| false);
        self.connect().await?.read(query).await
    }

    pub(crate) async fn connect(&self) -> Result<Connection, Error> {
        let place = Arc::clone(&self.place);
        let link = match timeout(DATABASE_SILENCE, self.pool.get()).await {
            Ok(Ok(link)) => link,
            Ok(Err(PoolError::Backend(error))) => return Err(error),
            Ok(Err(error)) => return Err(Error::Away(format!("{place}: {error}"))),
            Err(_) => return Err(silent(&place)),
        };
        Ok(Connection { link: Some(link), place, is_busy: false, is_in_transaction: false })
    }
}

impl Connection {
    /// Answers in one statement, and so from one state of the table.
    pub(crate) async fn read(&mut self, query: Query<'_>) -> Result<Snapshot, Error> {
        match query {
            Query::Named(names) => {
                self.select(ALL, "name = ANY($1)", &[(&names, Type::TEXT_ARRAY)]).await
            }
            Query::Since(kind, since) => {
                let since = since.map_or(-1, u64::cast_signed);
                let parameters: Parameters<'_> =
                    &[(&kind.as_str(), Type::TEXT), (&since, Type::INT8)];
                self.select(ALL, "kind = $1 AND revision > $2", parameters).await
            }
            Query::Names(kind, prefix) => {
                let parameters: Parameters<'_> =
                    &[(&kind.as_str(), Type::TEXT), (&prefix, Type::TEXT)];
                self.select(BARE, "kind = $1 AND starts_with(name, $2)", parameters).await
            }
        }
    }

    /// Returns the next records in the order of their names.
    pub(crate) async fn page(&mut self, after: &str) -> Result<Snapshot, Error> {
        let condition = format!("name > $1 AND name <> '{HEAD}' ORDER BY name LIMIT {PAGE}");
        self.select(ALL, &condition, &[(&after, Type::TEXT)]).await
    }

    /// Begins a transaction whose reads all see one state.
    pub(crate) async fn begin_snapshot(&mut self) -> Result<(), Error> {
        self.begin("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await
    }

    /// Begins a transaction once all earlier writers have ended.
    pub(crate) async fn begin_turn(&mut self) -> Result<(), Error> {
        // Without a limit of its own, the server would keep each waiter that has given up.
        let (idle, wait) = (IDLE_TURN.as_millis(), LOCK_WAIT.as_millis());
        self.begin(&format!(
            "{BEGIN}; SET LOCAL idle_in_transaction_session_timeout = {idle};
             SET LOCAL lock_timeout = {wait};
             SELECT FROM quorate_records WHERE name = '{HEAD}' FOR UPDATE"
        ))
        .await
    }

    /// Begins a transaction that makes the table. Returns false if that has rows.
    pub(crate) async fn begin_creation(&mut self) -> Result<bool, Error> {
        // Two replicas may start at once, and `IF NOT EXISTS` does not stand that.
        self.begin(&format!("{BEGIN}; SELECT pg_advisory_xact_lock({LOCKS}, 0)")).await?;
        // An administrator may have made the table for a role that can make none.
        if self.query("SELECT WHERE to_regclass('quorate_records') IS NULL", &[]).await?.len() == 1
        {
            self.execute(SCHEMA).await?;
        }
        Ok(self.query("SELECT FROM quorate_records LIMIT 1", &[]).await?.is_empty())
    }

    /// Takes a lock that lasts as long as this connection, unless another has it.
    pub(crate) async fn try_hold(&mut self, name: &str) -> Result<bool, Error> {
        if !self.is_in_transaction {
            self.begin(BEGIN).await?;
        }
        let statement =
            format!("SELECT WHERE pg_try_advisory_xact_lock({LOCKS} + 1, hashtext($1))");
        Ok(self.query(&statement, &[(&name, Type::TEXT)]).await?.len() == 1)
    }

    pub(crate) async fn write(
        &mut self,
        changes: &[Change],
        tagger: &Tagger,
        revision: u64,
    ) -> Result<(), Error> {
        let (mut names, mut kinds, mut values, mut tags) = (vec![], vec![], vec![], vec![]);
        let mut removed = Vec::new();
        for Change { name, value } in changes {
            let Some(value) = value else {
                removed.push(name.as_str());
                continue;
            };
            names.push(name.as_str());
            kinds.push(Kind::of(name).map_or("head", Kind::as_str));
            values.push(value.as_slice());
            tags.push(tagger.tag(name, value));
        }
        let revision = revision.cast_signed();
        let parameters: Parameters<'_> = &[
            (&names, Type::TEXT_ARRAY),
            (&kinds, Type::TEXT_ARRAY),
            (&values, Type::BYTEA_ARRAY),
            (&tags, Type::BYTEA_ARRAY),
            (&revision, Type::INT8),
            (&removed, Type::TEXT_ARRAY),
        ];
        let statement = format!(
            "WITH counted AS (UPDATE quorate_records SET revision = $5 WHERE name = '{HEAD}'),
                  removed AS (DELETE FROM quorate_records WHERE name = ANY($6))
             INSERT INTO quorate_records (name, kind, value, tag, revision)
             SELECT *, $5 FROM unnest($1, $2, $3, $4) ON CONFLICT (name) DO UPDATE
             SET kind = excluded.kind, value = excluded.value, tag = excluded.tag, revision = $5"
        );
        self.query(&statement, parameters).await.map(drop)
    }

    /// Returns once the database has flushed the transaction.
    pub(crate) async fn commit(mut self) -> Result<(), Error> {
        self.execute("COMMIT").await?;
        self.is_in_transaction = false;
        Ok(())
    }

    async fn begin(&mut self, statements: &str) -> Result<(), Error> {
        self.is_in_transaction = true;
        self.execute(statements).await
    }

    async fn select(
        &mut self,
        columns: &str,
        condition: &str,
        parameters: Parameters<'_>,
    ) -> Result<Snapshot, Error> {
        let statement = format!(
            "SELECT {ALL}, pg_is_in_recovery() FROM quorate_records WHERE name = '{HEAD}'
             UNION ALL (SELECT {columns}, false FROM quorate_records WHERE {condition})"
        );
        let rows = match self.query(&statement, parameters).await {
            // Without a table there is no head, for which the store knows the words.
            Err(Error::Lost(_)) => Vec::new(),
            rows => rows?,
        };
        let mut snapshot = Snapshot::default();
        for row in rows {
            // A pooler can lead an open connection to another server.
            if row.try_get(4).unwrap_or(true) {
                self.is_busy = true;
                return Err(Error::Away(format!("{}: {STANDBY}", self.place)));
            }
            let revision = row.try_get(3).map(i64::cast_unsigned);
            let columns = (row.try_get(0), row.try_get(1), row.try_get(2), revision);
            let (Ok(name), Ok(value), Ok(tag), Ok(revision @ ..MAX_REVISION)) = columns else {
                return Err(Error::damaged(&self.place, "a row of quorate_records is malformed"));
            };
            let record = Record { name, value };
            if record.name == HEAD {
                (snapshot.head, snapshot.revision) = (Some(record.value), revision);
            } else {
                snapshot.rows.push((record, tag));
            }
        }
        Ok(snapshot)
    }

    async fn query(
        &mut self,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Error> {
        self.is_busy = true;
        let (link, place) = (self.link.as_ref().expect("only a drop takes it"), &self.place);
        let stream = link.client.query_typed_raw(statement, parameters.to_vec());
        let mut stream = pin!(answer(place, stream).await?);
        let mut rows = Vec::new();
        // The limit is for each row, since a first read takes the whole store.
        while let Some(row) = answer(place, stream.try_next()).await? {
            rows.push(row);
        }
        self.is_busy = false;
        Ok(rows)
    }

    async fn execute(&mut self, statements: &str) -> Result<(), Error> {
        self.is_busy = true;
        let link = self.link.as_ref().expect("only a drop takes it");
        answer(&self.place, link.client.batch_execute(statements)).await?;
        self.is_busy = false;
        Ok(())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if self.is_busy || self.is_in_transaction {
            drop(self.link.take().map(Object::take));
        }
    }
}

async fn answer<T>(
    place: &str,
    call: impl Future<Output = Result<T, tokio_postgres::Error>>,
) -> Result<T, Error> {
    timeout(DATABASE_SILENCE, call).await.map_err(|_| silent(place))?.map_err(|error| {
        let reason = format!("{place}: {}", failed(&error));
        let is_lost = error.code() == Some(&SqlState::UNDEFINED_TABLE);
        if is_lost { Error::Lost(reason) } else { Error::Away(reason) }
    })
}

fn silent(place: &str) -> Error {
    Error::Away(format!("{place} has not answered for {} s", DATABASE_SILENCE.as_secs()))
}

fn failed(error: &tokio_postgres::Error) -> String {
    match (error.as_db_error(), std::error::Error::source(error).map(ToString::to_string)) {
        (Some(refusal), _) => refusal.message().to_owned(),
        // PostgreSQL's manual makes such certificates.
        (None, Some(cause)) if cause.contains("UnsupportedCertVersion") => {
            "the server's certificate is X.509 version 1: issue it with a subjectAltName".into()
        }
        (None, Some(cause)) => format!("{error}: {cause}"),
        (None, None) => error.to_string(),
    }
}

const SCHEMA: &str = r#"
    CREATE TABLE quorate_records (
        name text COLLATE "C" PRIMARY KEY,
        kind text NOT NULL,
        value bytea NOT NULL,
        tag bytea NOT NULL,
        revision bigint NOT NULL
    );
    CREATE INDEX ON quorate_records (kind, revision)"#;
/// What acknowledges has flushed, whatever the server's default. A stricter setting stays.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED;
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'";
const ALL: &str = "name, value, tag, revision";
const BARE: &str = "name, ''::bytea, ''::bytea, revision";
/// The first of our two classes of advisory locks: "QRT" in ASCII.
const LOCKS: i32 = 0x0051_5254;
/// Rows of a copy that are in memory at a time.
pub(crate) const PAGE: usize = 200;
/// Connections of one store. PostgreSQL admits 100 by default.
const MAX_CONNECTIONS: usize = 8;
