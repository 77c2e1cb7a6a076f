//! `quorate-node freeze` and `thaw`: the administrator stops and resumes uses at this node.

use super::{Failure, HomeArgs, USAGE};
use clap::Args;
use quorate_board::{
    freeze::{OwnFreeze, Target},
    notice::Remark,
};
use quorate_crypto::PublicKey;
use quorate_node::{
    Config,
    clock::{Clock, SystemClock},
    own_freezes, probe,
};
use quorate_types::{KeyName, ids::parse_public_key};
use std::{path::Path, process::ExitCode};

#[derive(Args)]
pub(super) struct FreezeArgs {
    #[command(flatten)]
    home: HomeArgs,
    #[command(flatten)]
    target: TargetArgs,
    /// The reason, which every refused client reads.
    #[arg(long, value_parser = Remark::new)]
    reason: Remark,
    /// Your name, for the refusals.
    #[arg(long, env = "USER", default_value = "somebody", hide_env_values = true)]
    #[arg(value_parser = Remark::new)]
    by: Remark,
    /// Ends the freeze after this many hours. Default: it lasts until `quorate-node thaw`.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    hours: Option<u16>,
    /// Freezes the name even if this node knows no such key.
    #[arg(long, requires = "key")]
    unchecked: bool,
}

#[derive(Args)]
pub(super) struct ThawArgs {
    #[command(flatten)]
    home: HomeArgs,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args)]
#[group(multiple = false)]
struct TargetArgs {
    /// Only this key, by its name or an alias.
    #[arg(long)]
    key: Option<KeyName>,
    /// Only this client, by its public key.
    #[arg(long, value_name = "KEY", value_parser = parse_public_key)]
    client: Option<PublicKey>,
}

impl TargetArgs {
    fn named(self) -> Option<Target> {
        self.key.map(Target::Key).or(self.client.map(Target::Client))
    }
}

pub(super) fn freeze(args: FreezeArgs) -> Result<ExitCode, Failure> {
    let (home, since) = (&args.home.home, SystemClock::start().now().wall);
    // A file in a mistyped folder would freeze nothing.
    let config = Config::load(home).map_err(Failure::from_config)?;
    let mut target = args.target.named().unwrap_or(Target::Everything);
    let mut doubt = None;
    if let Target::Key(name) = &mut target {
        match block_on(probe::resolve_key(&config, name))? {
            Ok(Some(key)) => *name = key,
            _ if args.unchecked => {}
            Ok(None) => {
                let text = format!(
                    "nothing is frozen: this node knows no key or alias {name}; --unchecked freezes \
                     the name anyway"
                );
                return Err(Failure(text.into(), USAGE));
            }
            // A stopped node must still get its freeze before it starts.
            Err(error) => {
                doubt = Some(format!(
                    "written, but not confirmed: {error}. A stopped node obeys it from its next \
                     start. If {name} is an alias or mistyped, that stops nothing: repeat this \
                     command when the node runs, or leave out --key"
                ));
            }
        }
    }
    let until = args.hours.map(|hours| since.plus(u64::from(hours) * 3_600_000));
    let mut freezes = own_freezes::read(home);
    freezes.retain(|freeze| freeze.target != target && freeze.acts(since));
    freezes.push(OwnFreeze { target, since, until, by: args.by, reason: args.reason });
    store(home, &freezes)?;
    match doubt {
        Some(text) => Err(Failure(text.into(), 1)),
        None => await_node(&config, &freezes),
    }
}

pub(super) fn thaw(args: ThawArgs) -> Result<ExitCode, Failure> {
    let (home, now) = (&args.home.home, SystemClock::start().now().wall);
    let config = Config::load(home).map_err(Failure::from_config)?;
    let (mut target, mut freezes) = (args.target.named(), own_freezes::read(home));
    // The file has the name of a key that was frozen by its alias.
    if let Some(Target::Key(name)) = &mut target
        && freezes.iter().all(|freeze| freeze.target != Target::Key(name.clone()))
        && let Ok(Some(key)) = block_on(probe::resolve_key(&config, name))?
    {
        *name = key;
    }
    let before = freezes.len();
    freezes.retain(|freeze| target.as_ref().is_some_and(|target| freeze.target != *target));
    if freezes.len() == before {
        let text = "this node has no such freeze of its own; for operators' freezes see \
                    quorate freeze list";
        return Err(Failure(text.into(), USAGE));
    }
    freezes.retain(|freeze| freeze.acts(now));
    store(home, &freezes)?;
    await_node(&config, &freezes)
}

/// Writes the file, and prints what it freezes.
fn store(home: &Path, freezes: &[OwnFreeze]) -> Result<(), Failure> {
    own_freezes::write(home, freezes).map_err(Failure::config)?;
    for freeze in freezes {
        let until = freeze.until.map_or("quorate-node thaw".into(), |until| until.to_string());
        println!("{} is frozen here until {until}: {}", freeze.target, freeze.reason.as_str());
    }
    if freezes.is_empty() {
        println!("the administrator freezes nothing here");
    }
    Ok(())
}

/// Reports whether the running node obeys the file.
fn await_node(config: &Config, freezes: &[OwnFreeze]) -> Result<ExitCode, Failure> {
    match block_on(probe::await_own_freezes(config, freezes))? {
        Ok(true) => println!("the running node has confirmed it"),
        Ok(false) => {
            let text = "the running node does not obey the file: stop the node, and check that it \
                        runs in this home";
            return Err(Failure(text.into(), 1));
        }
        Err(error) => {
            let text = format!(
                "written, but not confirmed: {error}. A stopped node obeys it from its next start"
            );
            return Err(Failure(text.into(), 1));
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn block_on<T>(call: impl Future<Output = T>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    Ok(runtime.map_err(Failure::config)?.block_on(call))
}
