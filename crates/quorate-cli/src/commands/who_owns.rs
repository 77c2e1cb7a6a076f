//! `quorate who-owns`: a key's custody as text, as JSON and as a signed page.

mod history;
mod identities;
mod json;
mod own_nodes;
pub(crate) mod owners;
mod page;
mod sections;
pub(crate) mod served;
pub(crate) mod stated;
pub(crate) mod ways;

use self::{history::History, owners::Owners, sections::Section, served::Served, ways::Ways};
use crate::{
    context::{Context, Reader},
    error::{Failure, code},
    io::{
        output::{Render, Report, joined},
        text_file,
    },
    render::{
        self,
        destruction::{self, Destruction, Receipts},
        engine::FirstEngine,
    },
    time::now,
};
use clap::Args;
use quorate_client::{Client, Error, custody::Identities};
use quorate_types::{
    CustodyError, Fingerprint, KeyCustody, VerifiedStatement, custody::stated::Stated,
};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, Args)]
#[non_exhaustive]
pub struct WhoOwns {
    /// The key's name; with --verify, the key that the statement must be about
    #[arg(required_unless_present = "verify")]
    pub key: Option<String>,
    /// Also write a signed custody statement: an HTML page that contains its own evidence. Exit
    /// with 1 afterwards if one provider or jurisdiction alone could use the key through its nodes,
    /// administrators, operators or custodians
    #[arg(long, value_name = "FILE", conflicts_with = "verify")]
    pub statement: Option<PathBuf>,
    /// A TOML file that declares who could compel administrators, operators and clients (default:
    /// declarations.toml in the home, if it exists)
    #[arg(long, value_name = "FILE", conflicts_with = "verify")]
    pub declarations: Option<PathBuf>,
    /// Check a custody statement offline, and print its content
    #[arg(long, value_name = "FILE")]
    pub verify: Option<PathBuf>,
    /// The cluster's fingerprint, from a source that you trust (default: that of the home)
    #[arg(long, value_name = "HEX", requires = "verify")]
    pub fingerprint: Option<Fingerprint>,
    /// Number of recent key operations to show
    #[arg(long, value_name = "N", default_value_t = 5, conflicts_with = "verify")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub uses: u16,
}

pub(crate) async fn run(cx: &Context, args: &WhoOwns) -> Result<Report, Failure> {
    if let Some(file) = &args.verify {
        return Ok(verify(cx, args, file)?.report());
    }
    let name = args.key.as_deref().unwrap_or_default();
    let reader = cx.reader()?;
    let Reader { client, operator } = &reader;
    let declarations = stated::declarations(args.declarations.as_deref(), &cx.home_dir()?)?;
    // This comes first, because it also brings the pins up to date that `Owners` reads.
    let custody = client.custody(name).await;
    let owners = Owners::read(client, name).await?;
    for stray in stated::strays(&declarations, client.cluster().roster()) {
        eprintln!("warning: {stray}");
    }
    let custody = match custody {
        // The holders of a pinned key can be shown offline, and to a client without a grant.
        Err(error) if args.statement.is_none() && !matches!(error, Error::Verification { .. }) => {
            let ways = owners.pinned_ways(declarations);
            return Ok(CustodyReport { owners, ways, details: Err(error) }.report());
        }
        custody => custody?,
    };
    // The cluster has answered, so add the details and what the logs show.
    let custodians = owners.custodians();
    let (stated, served, history, identities) = tokio::join!(
        Box::pin(stated::read(client, &custody, &custodians, declarations)),
        Box::pin(Served::read(client, operator.as_ref(), &custody)),
        Box::pin(History::read(client, &custody, args.uses.into())),
        Box::pin(identities::read(operator.as_ref(), &custody))
    );
    served.doubts.iter().for_each(|doubt| eprintln!("warning: {doubt}"));
    let mut ends = None;
    if let Some(file) = &args.statement {
        let stated = Stated { notes: owners.unlogged_lines(), ..stated.clone() };
        let written = write_statement(client, &custody, stated, &history, file)?;
        ends = ways_in(&written).is_some_and(|ways| ways.is_concentrated()).then(|| {
            Failure::new(format!(
                "the statement is written, and says that one provider or jurisdiction alone could \
                 use {}",
                custody.name()
            ))
        });
        let file = file.display();
        eprintln!("wrote {file}; to check it: quorate who-owns --verify FILE --fingerprint HEX");
        if served.access != custody.access() {
            eprintln!("warning: the statement also lists access that another order has withdrawn");
        }
    }
    let receipts = match custody.state() {
        Some(state) => client.destruction_receipts(state).await?,
        None => Receipts::default(),
    };
    let destructions = Destruction::in_custody(&custody, &receipts);
    let ways = Ways::from_custody(&custody, &served.access, now(), &stated, &destructions);
    let details = Ok(Details { custody, stated, served, history, receipts, identities });
    Ok(CustodyReport { owners, ways, details }.report().ending(ends))
}

/// Returns the ways to the key as a statement has them; `None` for version 1.
fn ways_in(VerifiedStatement { custody, at, stated, .. }: &VerifiedStatement) -> Option<Ways> {
    Some(Ways::from_custody(custody, &custody.access(), *at, stated.as_ref()?, &[]))
}

struct CustodyReport {
    owners: Owners,
    ways: Ways,
    /// The facts that need the cluster, or the reason why they are unknown.
    details: Result<Details, Error>,
}

struct Details {
    custody: KeyCustody,
    stated: Stated,
    served: Served,
    history: History,
    receipts: Receipts,
    identities: Identities,
}

impl CustodyReport {
    fn first_engine(&self) -> Option<FirstEngine> {
        self.owners
            .first_engine(self.details.as_ref().ok().and_then(|details| details.custody.state()))
    }
}

impl Render for CustodyReport {
    fn text(&self) -> String {
        let mut owners = self.owners.text_with(&self.ways);
        owners
            .extend(self.first_engine().and_then(|e| e.warning()).map(|line| format!("\n{line}")));
        let Details { custody, stated, served, history, receipts, identities } = match &self.details
        {
            Ok(details) => details,
            Err(error) => {
                let owners = [vec![owners], self.owners.hybrid_lines()].concat().join("\n");
                return format!("{owners}\nGrants, canaries and uses are unknown: {error}");
            }
        };
        let destructions = Destruction::in_custody(custody, receipts);
        let mut shown =
            sections::details(custody, &served.access, now(), &destructions, render::access::terms);
        shown.extend((!stated.declarations.is_empty()).then(|| sections::declared(stated)));
        shown.push(identities::section(identities));
        shown.push(Section::list("Last uses", history.use_lines(custody)));
        shown.push(Section::list("Legal processes", history.legal_lines(custody)));
        let caveat = match custody.confirmed_at() {
            Some(_) => "",
            None => {
                "\nNewer orders and revoked clients are unknown: too few of its nodes confirm this."
            }
        };
        format!("{owners}{}{caveat}", sections::text(&shown))
    }

    fn json(&self) -> Value {
        let engine = self.first_engine().as_ref().map(FirstEngine::json);
        let owners =
            joined([self.owners.json(), self.ways.json(self.owners.name()), engine.into()]);
        let mut report = match &self.details {
            Ok(Details { custody, served, history, receipts, identities, .. }) => {
                let destructions = Destruction::in_custody(custody, receipts);
                let proof = json!({
                    "destructions": destructions.iter().map(Destruction::json).collect::<Value>(),
                    "identities": render::identities::json(identities, now()),
                    "signed_receipts": destruction::signed_json(&custody.cluster, receipts),
                    "unproven": served.doubts,
                });
                let details = json::details(custody, &served.access, now(), Some(&destructions));
                joined([owners, details, proof, history.json(custody)])
            }
            Err(error) => joined([owners, json!({ "unknown": error.to_string() })]),
        };
        self.owners.custodians().count_in(&mut report);
        report
    }
}

fn write_statement(
    client: &Client,
    custody: &KeyCustody,
    stated: Stated,
    history: &History,
    file: &Path,
) -> Result<VerifiedStatement, Failure> {
    // The report would follow the page on stdout, and the result would not verify.
    if file.as_os_str() == crate::io::destination::STANDARD_STREAM {
        return Err(Failure::usage("--statement needs the name of a file"));
    }
    let (uses, legal) = (history.use_lines(custody), history.legal_lines(custody));
    let statement = client.sign_custody_stating(custody, stated, &uses, &legal);
    // Verify as a recipient will, so that no page is written that would fail there.
    let verified =
        statement.verify(custody.cluster.fingerprint()).map_err(|error| match error {
            CustodyError::Unconfirmed => {
                let advice =
                    "nodes may be down, behind or of an older release, or the key has just changed";
                Failure::with_code(code::NO_QUORUM, format!("{error}: {advice}"))
            }
            error => Failure::verification(error),
        })?;
    let page = page::render(&statement, &verified);
    // Only a reader checks the limits of the format.
    page::verify(&page, custody.cluster.fingerprint()).map_err(Failure::verification)?;
    text_file::write(file, &page)?;
    Ok(verified)
}

fn verify(cx: &Context, args: &WhoOwns, file: &Path) -> Result<StatementReport, Failure> {
    // Anyone can found a cluster, so the fingerprint on the page itself proves nothing.
    let fingerprint = match (args.fingerprint, &cx.home) {
        (Some(fingerprint), _) => fingerprint,
        (None, Some(_)) => *cx.home()?.cluster().fingerprint(),
        (None, None) => {
            return Err(Failure::usage(
                "use --fingerprint HEX, as the cluster's operators gave it to you",
            ));
        }
    };
    let invalid = |error| Failure::verification(format!("{}: {error}", file.display()));
    let verified = page::verify(&text_file::read(file)?, &fingerprint).map_err(invalid)?;
    let name = verified.custody.name();
    // A valid statement about some other key must not pass for the requested one.
    if args.key.as_ref().is_some_and(|expected| expected != name.as_str()) {
        return Err(invalid(format!("the statement is about another key, {name}")));
    }
    Ok(StatementReport(verified))
}

/// The limit of the verdict in version 1, which its page cannot state.
const OMITTED: &str = "That counts only its nodes. Custodians of backups and the disks left by a \
                       recovery appear among the last uses, by the issuer's word alone.";

struct StatementReport(VerifiedStatement);

impl Render for StatementReport {
    fn text(&self) -> String {
        let verified = &self.0;
        let name = verified.custody.name().as_str();
        let answer = match ways_in(verified) {
            Some(ways) => {
                [ways.headline(name), ways.lines(), vec![page::ISSUERS_WORD.into()]].concat()
            }
            None => vec![sections::verdict(&verified.custody), OMITTED.into()],
        };
        format!(
            "Verified: the custody of {name} as of {}.\n{}{}",
            verified.at,
            answer.join("\n"),
            sections::text(&sections::statement(verified))
        )
    }

    fn json(&self) -> Value {
        json::statement(&self.0)
    }
}
