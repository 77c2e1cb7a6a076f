//! `quorate-gateway store create` and `store copy`.

use crate::{
    base::{ClientSettings, StartError},
    kmip, process, transit,
};
use quorate_records::{Copied, Error, Kind, Location, Missing, Needs, Record, Store, StoreKey};
use quorate_sdk::{Claims, Client};
use std::io::{self, Write};

#[derive(Debug, clap::Args)]
pub(crate) struct Settings {
    #[command(subcommand)]
    command: Command,
    /// The key, with the purpose wrap, that guards a database's records and a copy's file
    #[arg(long, global = true, env = "QUORATE_STORE_KEY", value_name = "NAME")]
    store_key: Option<String>,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Make an empty store in a directory or a database, unless there is one
    Create {
        /// The directory, or postgres://USER@HOST/NAME
        #[arg(value_name = "DIR|URL")]
        store: Location,
    },
    /// Copy a store while it serves: for a backup, a restore, or a move to a database
    Copy {
        /// A directory, a database or a copy's file; several are joined
        #[arg(value_name = "FROM", required = true)]
        from: Vec<Location>,
        /// A file, an empty directory (end a new one with a slash), or a database without a store
        #[arg(long, value_name = "FILE|DIR|URL")]
        to: Location,
    },
}

pub(crate) fn run(settings: Settings, client: &ClientSettings) -> Result<(), StartError> {
    process::harden().map_err(|error| StartError::io("cannot harden the process", &error))?;
    let locations = match &settings.command {
        Command::Create { store } => vec![store],
        Command::Copy { from, to } => from.iter().chain([to]).collect(),
    };
    // The variable may be meant for the copies.
    if let (Command::Create { store }, Some(_)) = (&settings.command, &settings.store_key)
        && store.path().is_some()
        && std::env::var_os("QUORATE_STORE_KEY").is_none()
    {
        let reason = format!("--store-key has no effect on the folder {store}: remove it");
        return Err(StartError::config(reason));
    }
    for warning in locations.into_iter().flat_map(Location::warnings) {
        // A closed stderr must not stop a backup.
        let _ = writeln!(io::stderr(), "warning: {warning}");
    }
    let runtime =
        tokio::runtime::Runtime::new().map_err(|e| StartError::io("cannot start threads", &e))?;
    let report = runtime.block_on(async {
        let claims = Claims::from_pairs([("gateway", "store")]).expect("is within the limits");
        let client = client.open()?.with_claims(claims);
        let key = settings.store_key.map(|name| StoreKey::new(client.clone(), name));
        perform(settings.command, &client, key).await.map_err(|error| match error {
            Error::Setting(_) => StartError::config(error),
            _ => StartError::failed(error),
        })
    })?;
    writeln!(io::stdout(), "{report}").map_err(|error| StartError::io("stdout", &error))
}

async fn perform(
    command: Command,
    client: &Client,
    key: Option<StoreKey>,
) -> Result<String, Error> {
    match command {
        Command::Create { store: location } => {
            let open = |missing| Store::new(location.clone(), missing, None, key.clone());
            match open(Missing::Refuse)?.check().await {
                Err(Error::Lost(_)) => open(Missing::Create)?.check().await?,
                found => return found.map(|()| format!("{location} has a store already")),
            }
            open(Missing::Refuse)?.check().await?;
            Ok(format!("created a store in {location}"))
        }
        Command::Copy { from, to } => {
            let inspect = |kind, record: &Record, needs: &mut Needs| match kind {
                Kind::Objects => kmip::note_needs(record, client, needs),
                Kind::Secrets => transit::note_needs(record, client, needs),
                _ => Ok(()),
            };
            let Copied { records, needs, .. } =
                quorate_records::copy(&from, &to, key.as_ref(), inspect).await?;
            let kinds =
                records.iter().map(|(kind, count)| format!("\n  {}: {count}", kind.as_str()));
            let keys = needs
                .iter()
                .map(|(key, version)| format!("\nneeds version {version} of the key {key}"));
            let total: usize = records.values().sum();
            Ok(format!("copied {total} records to {to}{}", kinds.chain(keys).collect::<String>()))
        }
    }
}
