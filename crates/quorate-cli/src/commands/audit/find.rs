//! `quorate audit find`: who has decrypted or signed what a file contains, and when.

use super::{
    filter::{self, AuditFilter},
    names::Names,
};
use crate::{
    commands::copies,
    context::Context,
    error::{Failure, code},
    io::output::{Render, Report, count, joined},
    render::uses,
    time::moment,
};
use clap::Args;
use quorate_client::audit::{Doubt, FoundUses, LogCopies, Sought, Trace, Verdict};
use quorate_host::bounded::open_regular;
use quorate_types::{
    KeyName, Millis, Operation, Roster, claims::WRAP_DIRECTION, digests::ItemDigest,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

#[derive(Debug, Args)]
pub(crate) struct AuditFind {
    /// Ciphertexts, signed files, certificates or tokens (-: stdin)
    #[arg(value_name = "FILE", required_unless_present = "digest")]
    files: Vec<PathBuf>,
    /// A digest from a listing, or the SHA-256 of a signed message (repeat)
    #[arg(long, value_name = "HEX", value_parser = digest)]
    digest: Vec<ItemDigest>,
    /// Take each file as a message, and do not look inside it
    #[arg(long)]
    plain: bool,
    /// A namespace of SSH signatures besides file, git and that of FILE.sig (repeat)
    #[arg(long, value_name = "NAME")]
    namespace: Vec<String>,
    /// Only operations with this key (name or alias)
    #[arg(long, value_name = "NAME")]
    key: Option<KeyName>,
    /// Only requests of this client; a name selects all its identities
    #[arg(long, value_name = "NAME|PUBLIC_KEY")]
    client: Option<String>,
    /// Start: 2027-01-31, 2027-01-31T14:00:00+01:00, or an age such as 24h; UTC by default
    #[arg(long, value_name = "TIME", value_parser = moment)]
    since: Option<Millis>,
    /// The first time after the period
    #[arg(long, value_name = "TIME", value_parser = moment)]
    until: Option<Millis>,
    /// Also read the logs in this archive, old disk or directory of such (repeat); no cluster needs
    /// to run
    #[arg(long, value_name = "DIR")]
    from: Vec<PathBuf>,
}

/// Searches the logs for what the files contain.
///
/// # Errors
/// Fails if a file cannot be read, or no log.
pub(crate) async fn run(cx: &Context, args: &AuditFind) -> Result<Report, Failure> {
    let mut sought: Vec<_> = args.digest.iter().copied().map(Sought::from_digest).collect();
    let mut sources: Vec<_> = args.digest.iter().map(ToString::to_string).collect();
    for path in &args.files {
        let path = signed_file(path).filter(|_| !args.plain).unwrap_or_else(|| path.clone());
        // A file's name can come from the thief.
        let name = path.display().to_string().replace(char::is_control, "\u{fffd}");
        sought.extend(read(&path, args).map_err(|e| Failure::io(&name, &e))?);
        sources.resize(sought.len(), name);
    }
    let conditions = AuditFilter {
        key: args.key.clone(),
        client: args.client.clone(),
        since: args.since,
        operation: None,
        outcome: None,
        legal: false,
        flagged: false,
    };
    let (client, mut filter) = filter::open(cx, &conditions, args.until).await?;
    filter::tell_period(cx, &filter);
    filter.copies = copies::open(&client, &args.from).await?;
    let found = client.find_uses(&sought, &filter).await?;
    let mut names = Names::new(cx, &client)?;
    let matched: Vec<_> = found.traces.iter().flat_map(|t| &t.matches).map(|m| &*m.used).collect();
    names.learn(matched).await;
    let is_filtered =
        args.key.is_some() || args.client.is_some() || args.since.or(args.until).is_some();
    let roster = client.cluster().roster().clone();
    Ok(Listing { sources, sought, found, roster, names, is_filtered, copies: filter.copies }
        .report())
}

fn digest(text: &str) -> Result<ItemDigest, &'static str> {
    let bytes = hex::decode(text).ok().filter(|bytes| matches!(bytes.len(), 16 | 32));
    let digest = bytes.and_then(|bytes| bytes.first_chunk().copied());
    digest.map(ItemDigest::from_bytes).ok_or("expected 32 or 64 hexadecimal digits")
}

/// Returns the file beside a detached signature, which does not contain what it signs.
fn signed_file(path: &Path) -> Option<PathBuf> {
    Some(path.with_extension(""))
        .filter(|file| path.extension() == Some("sig".as_ref()) && file.is_file())
}

fn read(path: &Path, args: &AuditFind) -> io::Result<Vec<Sought>> {
    let mut namespaces = [vec!["file".into(), "git".into()], args.namespace.clone()].concat();
    let mut beside = path.as_os_str().to_owned();
    beside.push(".sig");
    let mut signature = String::new();
    if open_regular(beside.as_ref())
        .and_then(|f| f.take(MAX_SIGNATURE).read_to_string(&mut signature))
        .is_ok()
    {
        namespaces.extend(Sought::ssh_namespace(&signature));
    }
    let file: Box<dyn Read> =
        if path == Path::new("-") { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    if args.plain {
        return Ok(vec![Sought::from_whole_file(file, &namespaces)?]);
    }
    Sought::from_file(file, &namespaces)
}

struct Listing {
    /// The file or option from which each of `sought` comes.
    sources: Vec<String>,
    sought: Vec<Sought>,
    found: FoundUses,
    roster: Roster,
    names: Names,
    is_filtered: bool,
    copies: Option<Arc<LogCopies>>,
}

impl Listing {
    /// Returns the results, without the unsigned containers of certificates and the like.
    fn rows(&self) -> impl Iterator<Item = (&String, &Sought, &Trace)> {
        let all = self.sources.iter().zip(&self.sought).zip(&self.found.traces).enumerate();
        all.filter_map(|(at, ((source, sought), trace))| {
            let is_container = sought.what == Sought::WHOLE_FILE
                && at > 0
                && self.sought[at - 1].what != Sought::WHOLE_FILE
                && self.sources[at - 1] == *source;
            (!is_container || trace.verdict() != Verdict::NotFound)
                .then_some((source, sought, trace))
        })
    }

    fn number(&self, verdict: Verdict) -> usize {
        self.rows().filter(|(.., trace)| trace.verdict() == verdict).count()
    }

    fn verdict(&self) -> Verdict {
        self.found.traces.iter().map(Trace::verdict).max().unwrap_or(Verdict::CannotTell)
    }

    fn headline(&self, sought: &Sought, trace: &Trace) -> String {
        let verb = match sought.digests[..] {
            [(Operation::Decrypt, _)] => "decrypted",
            // Nodes get the same request for both, so the first use is usually the encryption.
            [(Operation::Wrap, _)] => "wrapped or unwrapped",
            _ if sought.digests.iter().all(|(operation, _)| *operation == Operation::Sign) => {
                "signed"
            }
            _ => "used",
        };
        let among = if self.is_filtered { " among the selected uses" } else { "" };
        match trace.verdict() {
            Verdict::Found => {
                let requests = count(trace.total, "request", "requests");
                format!("FOUND: {verb} in {requests}{}", claimed_directions(trace))
            }
            Verdict::NotFound => format!("not {verb} by this cluster{among}"),
            _ => {
                let names: Vec<_> = trace.doubts.iter().map(|doubt| explain(*doubt).0).collect();
                format!("CANNOT TELL: {}", sought.obstacle.map_or(names.join(", "), str::to_owned))
            }
        }
    }

    /// Returns the lines that say what the search could not see.
    fn gaps(&self) -> Vec<String> {
        let doubts: BTreeSet<_> = self.rows().flat_map(|(.., trace)| &trace.doubts).collect();
        let doubts = doubts.into_iter().filter(|doubt| **doubt != Doubt::Unusable);
        let mut lines: Vec<_> = doubts
            .map(|doubt| explain(*doubt))
            .map(|(name, text)| format!("{name}: {text}"))
            .collect();
        let may_be_rsa = |sought: &Sought| {
            sought.what == Sought::WHOLE_FILE
                && sought.digests.iter().any(|(operation, _)| *operation == Operation::Decrypt)
        };
        if self.rows().any(|(_, sought, _)| may_be_rsa(sought)) {
            lines.push(DISGUISED.into());
        }
        lines.extend(self.found.unread.iter().map(uses::unread_line));
        lines.extend(copies::lines(self.copies.as_deref(), &self.found.uncovered));
        let without = &self.found.without_digests;
        if without.total > 0 {
            lines.push(format!(
                "{} without digests, from the oldest:",
                count(without.total, "use", "uses")
            ));
            let oldest = without.items.iter().take(SHOWN_WITHOUT_DIGESTS);
            lines.extend(oldest.map(|used| format!("  {}", uses::line(used, &self.roster))));
        }
        lines
    }
}

impl Render for Listing {
    fn text(&self) -> String {
        let mut lines = Vec::new();
        for (source, sought, trace) in self.rows() {
            let line = sought.line.map(|line| format!(":{line}")).unwrap_or_default();
            let key = (sought.header.as_ref())
                .map(|header| format!(" of {} version {}", header.key, header.version));
            let (what, key) = (sought.what, key.unwrap_or_default());
            lines.push(format!("{source}{line}: {what}{key}: {}", self.headline(sought, trace)));
            for found in &trace.matches {
                let mark = if found.is_disputed { "DISPUTED  " } else { "" };
                let name = self.names.of(&found.used).map(|name| format!("{name}  "));
                let name = name.unwrap_or_default();
                lines.push(format!("  {mark}{name}{}", uses::line(&found.used, &self.roster)));
            }
            if let more @ 1.. = trace.total - trace.matches.len() as u64 {
                lines.push(format!("  and {more} more: narrow the period to see them"));
            }
        }
        let [found, absent, open] =
            [Verdict::Found, Verdict::NotFound, Verdict::CannotTell].map(|v| self.number(v));
        lines.push(format!("{found} found, {absent} not found, {open} cannot be told"));
        lines.extend(self.gaps());
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let items = self.rows().map(|(source, sought, trace)| {
            let matches = trace.matches.iter().map(|found| {
                let nodes: Vec<_> = found.nodes.iter().map(|node| node.get()).collect();
                let support = json!({ "matched_by": nodes, "disputed": found.is_disputed });
                // A request has up to 1,024 digests, which each of its matches would repeat.
                let mut fields = joined([self.names.json(&found.used, &self.roster), support]);
                fields.as_object_mut().and_then(|fields| fields.remove("digests"));
                fields
            });
            let digests: BTreeSet<_> = sought.digests.iter().map(|(_, d)| d.to_string()).collect();
            json!({
                "file": source, "line": sought.line, "kind": sought.what, "digests": digests,
                "key": sought.header.as_ref().map(|header| header.key.as_str()),
                "result": word(trace.verdict()), "obstacle": sought.obstacle,
                "doubts": trace.doubts.iter().map(|doubt| explain(*doubt).0).collect::<Value>(),
                "total": trace.total, "uses": matches.collect::<Value>(),
            })
        });
        let without = &self.found.without_digests;
        let listed: Value =
            without.items.iter().map(|used| uses::json(used, &self.roster)).collect();
        let fields = json!({
            "result": word(self.verdict()), "items": items.collect::<Value>(),
            "without_digests": { "total": without.total, "items": listed },
            "unread": self.found.unread.iter().map(uses::unread_json).collect::<Value>(),
        });
        joined([fields, copies::json(self.copies.as_deref(), &self.found.uncovered)])
    }

    fn ends(&self) -> Option<Failure> {
        if let Err(altered) = copies::check(self.copies.as_deref()) {
            return Some(altered);
        }
        if let Some(log) = self.found.unread.iter().find(|log| log.is_proven_fault) {
            return Some(Failure::verification(format!("the log of {} does not verify", log.node)));
        }
        match self.verdict() {
            Verdict::Found => None,
            Verdict::NotFound => {
                Some(Failure::with_code(code::NOT_FOUND, "the logs show no such use"))
            }
            _ => Some(Failure::with_code(
                code::ATTENTION,
                "no use was found, but the logs cannot rule one out",
            )),
        }
    }
}

/// Says what gateways have claimed about the requests to a wrap key. Whoever has a gateway's identity
/// can claim anything, so this changes no verdict.
fn claimed_directions(trace: &Trace) -> String {
    let requests = trace.matches.iter().filter_map(|found| found.used.request.as_ref());
    let wraps = requests.filter(|request| request.head.operation == Operation::Wrap);
    let stated = Vec::from_iter(wraps.filter_map(|r| r.claims.pairs().get(WRAP_DIRECTION)));
    if stated.is_empty() {
        return String::new();
    }
    let [encrypt, decrypt] =
        ["encrypt", "decrypt"].map(|word| stated.iter().filter(|said| **said == word).count());
    let unstated = match trace.total - (encrypt + decrypt) as u64 {
        0 => String::new(),
        rest => format!(", and {rest} may be either"),
    };
    format!(
        "; on the gateway's word alone, {encrypt} to encrypt and {decrypt} to decrypt{unstated}"
    )
}

const fn word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Found => "found",
        Verdict::NotFound => "not_found",
        _ => "cannot_tell",
    }
}

/// Returns the name of a doubt, and its meaning for people.
const fn explain(doubt: Doubt) -> (&'static str, &'static str) {
    match doubt {
        Doubt::OtherKey => {
            ("other_key", "a ciphertext is of another cluster, or of another key than --key")
        }
        Doubt::Unread => {
            ("unread_log", "a log that was not read may be the only one that shows a use")
        }
        Doubt::DepartedNode => (
            "departed_node",
            "a node has left with its log; --from reads copies of it, as far as they reach; or use a --since of 30 days after it left",
        ),
        Doubt::WithoutDigests => (
            "without_digests",
            "an earlier release has logged uses, or their digests are out of reach; --key and --since narrow the search",
        ),
        Doubt::Disputed => {
            ("disputed", "nodes have logged different digests for one request, so one lies")
        }
        Doubt::Blinded => {
            ("blinded", "the key derives, and no node sees the inputs or the results")
        }
        Doubt::Exported => {
            ("exported", "a key was exported, and no log shows what its recipient does")
        }
        _ => ("unusable", "the file does not show what nodes would have logged"),
    }
}

const DISGUISED: &str = "if a file is an RSA-OAEP ciphertext: a client can open it in disguise, under \
    another digest; `audit query --key NAME` lists all uses of its key";
/// The most bytes of an SSH signature that are read for its namespace.
const MAX_SIGNATURE: u64 = 64 * 1024;
/// The uses without digests that the text lists. JSON has up to 10,000.
const SHOWN_WITHOUT_DIGESTS: usize = 5;
