//! A node that seals a share which is not its own, and spoils its ECDSA and RSA shares: the node of this
//! build in all else, taken over after it was made. It also spoils one word of a hybrid key's seat, or with
//! `LIES_ABOUT=partials` the partials in its place.

use quorate_crypto::{IdentityKey, SecretScalar, export::ExportError};
use quorate_node::{Config, Evaluator, Honest, Items, Node};
use quorate_types::{SealedShare, ShareScope};
use std::{error::Error, path::PathBuf, process::ExitCode, sync::Arc};
use tokio::signal::unix::{SignalKind, signal};

/// Some scalar: nobody's share, but for a chance of one in 2^252.
const ANOTHER: [u8; 32] = [5; 32];

struct Liar {
    honest: Honest,
    another: SecretScalar,
    spoils_partials: bool,
}

impl Evaluator for Liar {
    fn partials(&self, share: &SecretScalar, items: &Items) -> Vec<[u8; 32]> {
        self.honest.partials(if self.spoils_partials { &self.another } else { share }, items)
    }

    fn seat_words(&self, mut words: Vec<[u8; 32]>) -> Vec<[u8; 32]> {
        if let Some(last) = words.last_mut().filter(|_| !self.spoils_partials) {
            last[0] ^= 1;
        }
        words
    }

    fn ecdsa_share(&self, mut share: [u8; 96]) -> [u8; 96] {
        // The number stays in range, so only the combined signature shows the lie.
        share[95] ^= 1;
        share
    }

    fn rsa_partial(&self, mut partial: Vec<u8>) -> Vec<u8> {
        // The number stays below the modulus, so only the signature and the proof show the lie.
        partial[255] ^= 1;
        partial
    }

    /// Signed as if it were right.
    fn seal(
        &self,
        scope: ShareScope,
        _: &SecretScalar,
        identity: &IdentityKey,
    ) -> Result<SealedShare, ExportError> {
        self.honest.seal(scope, &self.another, identity)
    }
}

fn main() -> ExitCode {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let ended = runtime.map_err(Into::into).and_then(|runtime| runtime.block_on(run()));
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("quorate-node-liar: {error}");
            ExitCode::from(78)
        }
    }
}

/// `run --home DIR`, as a node takes it.
async fn run() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [run, flag, home] = &arguments[..] else { return Err("say: run --home DIR".into()) };
    if run != "run" || flag != "--home" {
        return Err("say: run --home DIR".into());
    }
    let home = PathBuf::from(home);
    let mut terminate = signal(SignalKind::terminate())?;
    let another = SecretScalar::from_bytes(&ANOTHER).ok_or("it is canonical")?;
    let spoils_partials = std::env::var("LIES_ABOUT").is_ok_and(|lie| lie == "partials");
    let liar = Liar { honest: Honest, another, spoils_partials };
    let node = Node::start(&home, Config::load(&home)?, Arc::new(liar)).await?;
    tokio::select! {
        () = node.failed() => std::process::exit(70),
        _ = terminate.recv() => node.stop().await,
    }
    Ok(())
}
