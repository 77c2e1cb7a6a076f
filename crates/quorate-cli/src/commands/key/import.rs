//! `quorate key import`: splits an existing key among the nodes.

use super::{
    create::{self, KeyCreate},
    oaep,
    state::{self, KeyDescribe},
    version,
};
use crate::{
    context::Context,
    error::{Failure, code},
    io::{
        destination::{input_in_danger, protect_input, replaced_file},
        output::{Render, count, joined},
        prompt::confirmed,
    },
    ordering::{
        self, OrderOut,
        checks::{warn_of_few_liars, warn_of_rotation},
        inbox::propose_orders,
    },
    render::{self, ordered::Ordered},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::Args;
use quorate_client::{
    CarriedOut, KeyFile, KeyFileFault, Operator, OwnedKey, Reading,
    admin::NewKey,
    board::{Inbox, Papers, Pending, Stage},
    minisign::{KEY_ID_TAG, KeyId},
};
use quorate_types::{
    Action, Format, ImportKey, Order, Purpose, Scheme, Signed, SignedOrder, Suite, VerifiedKey,
};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

#[derive(Debug, Default, Args)]
pub(crate) struct KeyImport {
    #[command(flatten)]
    pub(crate) create: KeyCreate,
    /// The unencrypted key: an Ed25519, ECDSA or RSA private key (PKCS#8, SEC 1, PKCS#1, OpenSSH,
    /// minisign, signify), or 32 bytes (raw, hex or base64). It never leaves this machine
    #[arg(long, value_name = "FILE")]
    pub(crate) from: PathBuf,
    /// The 32 bytes are an Ed25519 seed, which most programs call the private key
    #[arg(long, conflicts_with = "scalar")]
    pub(crate) seed: bool,
    /// The 32 bytes are a scalar (little-endian, as `key combine` writes it; big-endian for ECDSA)
    #[arg(long)]
    pub(crate) scalar: bool,
    /// Keep the id of a published minisign public key, so that it verifies new signatures: 16
    /// hexadecimal digits, or the public key (default: the id in the file, if any)
    #[arg(long, value_name = "ID")]
    pub(crate) minisign_key_id: Option<KeyId>,
    /// Finish the import with this order, which this home made and operators then signed: its
    /// ID in the inbox, or its file
    #[arg(
        long = "order",
        value_name = "ID|FILE",
        conflicts_with_all = [
            "purpose", "suite", "threshold", "committee", "allow_absent", "allow_absent_once",
            "client", "no_client", "grant_days", "version", "danger_concentrated",
            "acknowledge_fragile", "exportable", "quick_deletion", "order_out", "order_days",
        ]
    )]
    pub(crate) signed: Option<PathBuf>,
}

/// Imports a key: creates the order, or deals the key under one that operators have signed.
///
/// # Errors
/// Fails if the file has no key, the parameters are invalid, or the ceremony fails.
pub(crate) async fn run(cx: &Context, args: &KeyImport) -> Result<Ordered<Imported>, Failure> {
    let out = args.create.order.order_out.as_deref();
    protect_input(Some(&args.from), out)?;
    // The key may come from there through a pipe.
    if let Some(out) =
        out.filter(|out| replaced_file(Some(out)).is_some() && KeyFile::read(out).is_ok())
    {
        return Err(input_in_danger(out).into());
    }
    let bad = |e: KeyFileFault| Failure::usage(format!("{}: {e}", args.from.display()));
    let file = KeyFile::read(&args.from).map_err(bad)?;
    if file.scheme().is_some_and(Scheme::is_rsa) && args.minisign_key_id.is_some() {
        return Err(Failure::usage("minisign has no RSA keys: omit --minisign-key-id"));
    }
    // The option overrides a key id in the file.
    let id = args.minisign_key_id.or(file.key_id().map(KeyId));
    let reading = match (args.seed, args.scalar) {
        (true, _) => Some(Reading::Seed),
        (_, true) => Some(Reading::Scalar),
        _ => None,
    };
    let operator = cx.up_to_date().await?;
    // The second run: operators have signed the order, and the owner deals the key.
    if let Some(path) = &args.signed {
        let (signed, order, pending) = signed_order(&operator, path).await?;
        let import = confirm_dealing(&operator, args, &order, path)?;
        let owned = match reading {
            Some(_) => file.key(import.create.suite, reading),
            // The order's public key decides whether 32 bytes are a seed or a scalar.
            None => file.key_of(import.create.suite, &import.public_key),
        };
        let imported = deal(cx, &operator, args, &owned.map_err(bad)?, &signed, id).await?;
        if let Some(pending) = &pending {
            ordering::ordering(&operator).close(pending).await;
        }
        return Ok(imported);
    }
    // The first run composes the order, which contains only the public key.
    let declared = declared_scheme(&file, args)?;
    let key = create::new_key(&args.create, args.create.kind()?, cx.home()?.config().threshold)?;
    if !args.create.states_clients() {
        return Err(Failure::usage(create::NO_CLIENTS));
    }
    let is_oaep = declared.is_some_and(Scheme::is_rsa_oaep);
    if is_oaep {
        oaep::refuse_hybrid(&operator, args.create.hybrid).await?;
    }
    let (order, owned) =
        compose(&operator, args, &key, declared, |suite| file.key(suite, reading).map_err(bad))
            .await?;
    if is_oaep {
        oaep::warn_of_import(args.create.yes)?;
    }
    warn_of_rotation(&order.0.action, args.create.yes)?;
    warn_of_few_liars(&order.0.action, args.create.yes)?;
    let cluster = operator.cluster();
    let identity = operator.identity().public();
    let roster = cluster.roster();
    // Dealing needs a fully signed order. Unless this home can sign alone, that takes a second run.
    let alone = roster.quorum == 1 && roster.is_operator(&identity);
    match (&args.create.order.order_out, alone) {
        (None, true) => deal(cx, &operator, args, &owned, &order.1, id).await,
        (None, false) if roster.is_operator(&identity) => {
            let (out, lines) = (&args.create.order, render::order(&order.0, roster).0.join("\n"));
            let next = propose_orders(&operator, vec![order.1], out, "--order-out FILE").await?;
            let (name, from) = (&args.create.name, args.from.display());
            Ok(Ordered::Pending(format!(
                "{lines}\n{next}\nthen deal the key from here: quorate key import {name} --from \
                 {from} --order ID"
            )))
        }
        // Only operators reach the inbox.
        (None, false) => Err(Failure::usage(format!(
            "{} must sign: use --order-out FILE, and pass it on; then deal the key with --order \
             FILE. This home's key is no operator's; with an operator's --home, no file is needed",
            count(roster.quorum, "operator", "operators")
        ))),
        (Some(file), _) => {
            // An owner who is not an operator adds no signature, since it would not count.
            let unsigned = SignedOrder(Signed::unsigned(order.0.to_bytes()));
            let signed = if roster.is_operator(&identity) { order.1 } else { unsigned };
            ordering::write(file, &Papers::Orders(vec![signed]))?;
            let (lines, _) = render::order(&order.0, roster);
            let text = format!(
                "{}\nwritten to {file}; next: {operators} it (quorate order sign {file}), then \
                 the key is dealt from here: quorate key import {name} --from {from} --order {file}",
                lines.join("\n"),
                file = file.display(),
                operators = count(roster.quorum, "operator signs", "operators sign"),
                name = args.create.name,
                from = args.from.display(),
            );
            Ok(Ordered::Pending(text))
        }
    }
}

/// Returns the scheme of a file's key. An RSA key decrypts only if the command says so, because
/// its clients could then forge its signatures.
fn declared_scheme(file: &KeyFile, args: &KeyImport) -> Result<Option<Scheme>, Failure> {
    let Some(scheme) = file.scheme() else { return Ok(None) };
    let (purpose, stated) = (args.create.purpose, args.create.scheme());
    if purpose.is_none() && stated.is_none() {
        // The general advice would recommend a purpose that this key cannot have.
        let text = format!("{}: {}", args.from.display(), KeyFileFault::OtherScheme(scheme));
        let failure = Failure::usage(text);
        return Err(match scheme.is_rsa() {
            true => failure.advising("for RSA-OAEP, say --purpose decrypt"),
            false => failure.advising("or say --purpose sign"),
        });
    }
    let decrypts = purpose == Some(Purpose::Decrypt) || stated.is_some_and(Scheme::is_rsa_oaep);
    Ok(Some(if decrypts { scheme.for_purpose(Purpose::Decrypt) } else { scheme }))
}

/// Reads a signed order from a file or, if there is no such file, from the inbox.
async fn signed_order(
    operator: &Operator,
    path: &Path,
) -> Result<(SignedOrder, Order, Option<Pending>), Failure> {
    let is_id = |text: &&str| !path.exists() && text.bytes().all(|b| b.is_ascii_hexdigit());
    let Some(id) = path.to_str().filter(is_id) else {
        return ordering::read(path).map(|(signed, order)| (signed, order, None));
    };
    let pending = Inbox::new(operator).find(id).await?;
    let is_signed = matches!(pending.stage, Stage::Ready | Stage::Submitted);
    match (&pending.papers, pending.orders().pop()) {
        (Papers::Orders(orders), Some(order)) if is_signed && orders.len() == 1 => {
            Ok((orders[0].clone(), order, Some(pending.clone())))
        }
        _ => Err(Failure::usage(format!(
            "order {id} is no import with all its signatures: see `quorate order pending {id}`"
        ))),
    }
}

/// Builds the import order and reads the key, whose interpretation depends on the order's suite.
async fn compose(
    operator: &Operator,
    args: &KeyImport,
    key: &NewKey,
    declared: Option<Scheme>,
    read: impl FnOnce(Suite) -> Result<OwnedKey, Failure>,
) -> Result<((Order, SignedOrder), OwnedKey), Failure> {
    let (mut create, head) = ordering::admin(operator).imported_version(key).await?;
    // `--purpose sign` leaves the choice among the signing suites to the file.
    let stated = args.create.scheme();
    if let Some(scheme) = declared.filter(|s| stated.is_none() && s.suite().allows(create.purpose))
    {
        create.suite = scheme.suite();
    }
    // An RSA key states the suite of its carrier, so the suites alone would show no difference.
    if let Some(stated) = stated.filter(|stated| Some(*stated) != declared)
        && (stated.is_rsa() || declared.is_some_and(Scheme::is_rsa))
    {
        let held =
            declared.map_or("no RSA key".to_owned(), |own| format!("a key for --suite {own}"));
        return Err(Failure::usage(format!("{} holds {held}, not {stated}", args.from.display())));
    }
    if create.suite.curve().is_some() && args.minisign_key_id.is_some() {
        return Err(Failure::usage("minisign has no ECDSA keys: omit --minisign-key-id"));
    }
    if create.suite != Suite::FrostEd25519 && args.minisign_key_id.is_some() {
        return Err(Failure::usage("--minisign-key-id needs a key with --purpose sign"));
    }
    let owned = read(create.suite)?;
    let public_key = owned.public_key(create.suite).map_err(Failure::usage)?;
    let shown = match (owned.rsa_public_key(), owned.ecdsa_public_key()) {
        (Some(key), _) => {
            format!("of {} bits, with modulus {}…", key.bits(), hex::encode(&key.modulus()[..16]))
        }
        (None, Some(point)) => format!(
            "{} on {} (digest {})",
            hex::encode(point.to_compressed()),
            point.curve(),
            hex::encode(public_key)
        ),
        (None, None) => hex_and_base64(&public_key),
    };
    // Printed first, so that the owner can notice a misread key.
    eprintln!("{}: {}; public key {shown}", args.from.display(), owned.source());
    let action = ordering::admin(operator).import_action(create, &owned)?;
    ordering::admin(operator).refuse_twin(&action).await?;
    let drafter = ordering::drafter(operator, &args.create.order);
    let order = drafter.ceremony_order(action, head, key.tolerance, None)?;
    let signed = ordering::sign(operator, &order)?;
    Ok(((order, signed), owned))
}

/// Formats a public key in the two encodings that other tools show.
fn hex_and_base64(public_key: &[u8; 32]) -> String {
    format!("{} ({})", hex::encode(public_key), STANDARD.encode(public_key))
}

/// Stores a minisign key id as a tag, where `sign` and `key show` find it.
async fn keep_id(
    cx: &Context,
    operator: &Operator,
    args: &KeyImport,
    id: KeyId,
) -> Result<(), Failure> {
    let cluster = operator.cluster();
    let alone =
        cluster.roster().quorum == 1 && cluster.roster().is_operator(&operator.identity().public());
    let describe = KeyDescribe {
        name: args.create.name.clone(),
        description: None,
        tag: vec![format!("{KEY_ID_TAG}={id}")],
        untag: Vec::new(),
        alias: Vec::new(),
        unalias: Vec::new(),
        order: OrderOut { order_out: None, order_days: args.create.order.order_days },
    };
    // A tag takes a second order, which this home may not be able to sign alone.
    if alone {
        state::describe(cx, &describe).await.map(drop)
    } else {
        Err(Failure::with_code(code::PENDING, "operators must order it"))
    }
}

/// Shows the owner which nodes get shares. Operators may have signed another order than the one
/// written here.
fn confirm_dealing<'a>(
    operator: &Operator,
    args: &KeyImport,
    order: &'a Order,
    file: &Path,
) -> Result<&'a ImportKey, Failure> {
    // The order must be an import, and of the key that the command names.
    let Action::ImportKey(import) = &order.action else {
        return Err(Failure::usage(format!("{}: the order imports no key", file.display())));
    };
    if import.create.name.as_str() != args.create.name {
        let ordered = &import.create.name;
        let wanted = &args.create.name;
        return Err(Failure::usage(format!("the order imports key {ordered}, not {wanted}")));
    }
    if !args.create.yes {
        eprintln!("{}", render::order(order, operator.cluster().roster()).0.join("\n"));
        if !confirmed("Deal the key to these nodes? [y/N] ")? {
            return Err(Failure::new("not dealt"));
        }
    } else if import.create.scheme().is_rsa_oaep() {
        oaep::warn_of_import(true)?;
    }
    Ok(import)
}

async fn deal(
    cx: &Context,
    operator: &Operator,
    args: &KeyImport,
    owned: &OwnedKey,
    signed: &SignedOrder,
    id: Option<KeyId>,
) -> Result<Ordered<Imported>, Failure> {
    let outcome = ordering::deal(operator, signed, owned).await?;
    let CarriedOut::Born(key) = outcome else {
        return Err(Failure::new(
            "the order was applied and nothing was dealt: a coordinator must conduct the import",
        ));
    };
    // The import has succeeded, so it is reported also if the tag is missing.
    let minisign = match id {
        Some(id) => Some((id, keep_id(cx, operator, args, id).await)),
        None => None,
    };
    Ok(Ordered::Done(Imported { key, source: owned.source().to_string(), minisign }))
}

pub(crate) struct Imported {
    key: Box<VerifiedKey>,
    /// The kind of file that had the key.
    source: String,
    /// The key's minisign id, and whether it is stored.
    minisign: Option<(KeyId, Result<(), Failure>)>,
}

impl Render for Imported {
    fn text(&self) -> String {
        let mut lines = vec![
            create::announce_creation(&self.key),
            format!(
                "imported from {}: whoever else has it can use it without the nodes; shred what is \
                 not needed as a backup",
                self.source
            ),
        ];
        if let Some((id, Ok(()))) = &self.minisign {
            lines.push(format!("minisign signatures carry its old key id, {id}"));
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let id = self.minisign.as_ref().map(|(id, _)| json!({ "minisign_key_id": id.to_string() }));
        joined([version::new_json(&self.key), id.into()])
    }

    fn ends(&self) -> Option<Failure> {
        let Some((id, Err(error))) = &self.minisign else { return None };
        Some(error.summarized(format!(
            "the key is imported, but minisign signatures do not carry its old key id yet \
             ({error}): quorate key describe {} --tag {KEY_ID_TAG}={id}",
            self.key.create().name
        )))
    }
}
