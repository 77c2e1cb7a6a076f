//! `quorate operator|client backup` and `restore`: a home's key on paper.

use super::keygen::{self, Keygen, KeygenReport};
use crate::{
    context::{self, Context},
    error::Failure,
    io::{
        output::Render,
        page::{PAGE, key_title, push_lines, read_key, typed_lines},
        text_file,
    },
    render,
    time::now,
};
use clap::Args;
use quorate_client::{Error, Home, Role};
use quorate_crypto::IdentityKey;
use quorate_types::{Cluster, paper};
use serde_json::{Value, json};
use std::{
    io::{IsTerminal, Write},
    path::{Path, PathBuf},
};
use zeroize::Zeroizing;

#[derive(Debug, Default, Args)]
pub(crate) struct Backup {
    /// A file for the page, readable only by you (default: the terminal)
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
}

/// Writes the backup page to a new file or the terminal.
///
/// # Errors
/// Fails if the home's key does not open, or there is neither a file nor a terminal.
pub(crate) fn backup(cx: &Context, args: &Backup) -> Result<Page, Failure> {
    let out = args.out.as_deref();
    let home = cx.home()?;
    let passphrase = context::passphrase(&home)?;
    let passphrase = passphrase.as_ref().map(|p| p.as_slice());
    let key = home.identity(passphrase).map_err(|e| Failure::from(Error::from(e)))?;
    let page = page(&home, &key);
    let Some(path) = out else {
        // A pipe may end in a log, which would keep the key.
        if !std::io::stdout().is_terminal() {
            return Err(Failure::usage("use --out FILE: a key is shown on a terminal only"));
        }
        let mut terminal = std::io::stdout().lock();
        terminal.write_all(page.as_bytes()).map_err(|e| Failure::io("stdout", &e))?;
        return Ok(Page::Shown);
    };
    write(path, &page, home.config().role)
}

/// Writes the page of a home whose key has no passphrase.
///
/// # Errors
/// Fails if something is there already.
pub(crate) fn backup_plain(home: &Path, out: &Path) -> Result<Page, Failure> {
    let home = Home::open(home).map_err(|e| Failure::from(Error::from(e)))?;
    let key = home.identity(None).map_err(|e| Failure::from(Error::from(e)))?;
    write(out, &page(&home, &key), home.config().role)
}

fn write(path: &Path, page: &str, role: Role) -> Result<Page, Failure> {
    text_file::write_secret(path, page.as_bytes())?;
    Ok(Page::Written(path.to_owned(), role))
}

/// Where a page has gone. Its content is in no report.
pub(crate) enum Page {
    Shown,
    Written(PathBuf, Role),
}

impl Render for Page {
    fn text(&self) -> String {
        let Self::Written(path, role) = self else { return String::new() };
        format!(
            "written to {}: print it, keep the paper safe from fire and theft, and shred the file. \
             Whoever reads it {}",
            path.display(),
            power(*role)
        )
    }

    fn json(&self) -> Value {
        let Self::Written(path, _) = self else { return Value::Null };
        json!({ "file": path.display().to_string() })
    }
}

/// The power that a reader of the page gains, for warnings.
const fn power(role: Role) -> &'static str {
    match role {
        Role::Operator => "signs as this operator",
        Role::Client => "uses every key that this client may use",
    }
}

/// Formats the page: the key's lines, with public details that identify it.
fn page(home: &Home, key: &IdentityKey) -> Zeroizing<String> {
    let cluster = home.cluster();
    let role = home.config().role;
    let operator = cluster.roster().operators.iter().find(|o| o.key == key.public());
    // Rosters do not list clients, so a client's name is unknown here.
    let name = match role {
        Role::Operator => {
            format!(
                "operator     {}\n",
                operator.map(|o| o.plain_name().to_string()).unwrap_or_default()
            )
        }
        Role::Client => String::new(),
    };
    // Reserve the whole page, since a growing string would leave copies of the key behind.
    let mut page = Zeroizing::new(String::with_capacity(PAGE));
    page.push_str(&format!(
        "{}\n\nWhoever reads this page {}.\n\n\
         cluster      {}\nfingerprint  {}\n{name}public key   {}\nwritten      {}\n\n",
        key_title(role),
        power(role),
        cluster.roster().cluster,
        cluster.fingerprint(),
        key.public(),
        render::time(now()),
    ));
    push_lines(&mut page, &paper::write(key));
    page.push_str(&format!(
        "\nTo use it again: quorate {} restore --dir DIR --name NAME --roster FILE\n(any home's \
         roster.json; the fingerprint must be the one above)\n",
        keygen::role_name(role)
    ));
    page
}

#[derive(Debug, Default, Args)]
pub(crate) struct Restore {
    /// The page that `backup` wrote; its title decides the kind of home (default: ask for its
    /// lines)
    #[arg(long, value_name = "FILE")]
    pub(crate) page: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) home: Keygen,
}

/// Restores a home from paper. A role in the page's title overrides `role`.
///
/// # Errors
/// Fails if a line is mistyped, the page is a custodian's, or something is in the home already.
pub(crate) fn restore(args: &Restore, role: Role) -> Result<KeygenReport, Failure> {
    let (lines, stated) = match &args.page {
        Some(path) => read_key(path)?,
        None => (typed_lines()?, None),
    };
    let role = stated.unwrap_or(role);
    let key = paper::read(&lines).map_err(Failure::usage)?;
    let cluster = keygen::read_cluster(&args.home)?;
    let doubt = cluster.as_ref().and_then(|cluster| doubt(cluster, &key, role));
    let mut report = keygen::restore(&args.home, role, &key, cluster)?;
    report.doubt = doubt;
    Ok(report)
}

/// A warning if the rosters contradict the role of a restored key. They may be older than the key.
fn doubt(cluster: &Cluster, key: &IdentityKey, role: Role) -> Option<&'static str> {
    let public = key.public();
    let is_operator = cluster.roster().is_operator(&public);
    // Earlier rosters distinguish a replaced operator from a key that never was one.
    let mut rosters = (1..=cluster.roster().version).filter_map(|version| cluster.at(version));
    let was_operator = rosters.any(|(roster, _)| roster.is_operator(&public));
    match role {
        Role::Operator if is_operator => None,
        Role::Operator if was_operator => {
            Some("this roster has no operator with this key: it was replaced")
        }
        Role::Operator => Some(
            "no roster of this cluster has had an operator with this key. If it is a client's, make \
             its home with `quorate client restore`",
        ),
        Role::Client if is_operator => Some(
            "this is an operator's key: make the operator's home with `quorate operator restore`",
        ),
        Role::Client => None,
    }
}
