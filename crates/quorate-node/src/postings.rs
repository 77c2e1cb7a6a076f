//! Answers the calls about the board (`docs/protocol/board.md`).

mod approvals;
mod caps;
pub(crate) mod cooling;

mod ended;
pub(crate) mod founding;
mod mandates;
mod next_identity;
mod refused_veto;
mod sections;
pub(crate) mod sweep;
mod take;
mod unfinished;
mod vetoes;

use crate::{authority::restrictions, core::Core, views::readers::Reader};
use quorate_board::{
    Held, Section, Sheet,
    call::{self, Call, Entry, Listing, Query, Reply},
    posting::hash_of,
};
use quorate_rpc::Fault;
use quorate_types::{Format, Millis};

/// Answers a call whose viewer the caller may speak for. Whatever the reply states is durable. Blocks.
pub(crate) fn call(core: &Core, call: &Call) -> Result<Reply, Fault> {
    let reader = match call.viewer() {
        Some(viewer) => {
            let statements: Vec<_> = viewer.statements.iter().map(Format::to_bytes).collect();
            Reader::new(core, viewer.key, &statements).ok_or_else(Fault::stranger)?
        }
        None => Reader::Party,
    };
    let now = core.local.now().wall;
    match call {
        Call::List(query) => list(core, query, &reader, now, None),
        Call::Fetch(query, hashes) => {
            let sheet = core.local.sheet(query.section)?;
            let held = hashes.iter().filter_map(|hash| sheet.0.get(hash));
            let shown = held.filter(|held| {
                is_shown(core, query, held, &reader, now)
                    || (reader == Reader::Party && unfinished::is_remembered(held, now))
            });
            Ok(Reply::Postings(shown.map(|held| held.posting.signed().clone()).collect()))
        }
        Call::Post(query, posting, vouchers) => {
            let off_board = take::take(core, query, posting, vouchers, &reader)?;
            cooling::follow(core, query.section, &posting.hash())?;
            list(core, query, &reader, now, off_board)
        }
        Call::Inspect(_, key, order) => {
            let report = mandates::report(core, &reader, key, order.as_ref())?;
            Ok(Reply::Report(Box::new(core.local.attest(&call.to_bytes(), report))))
        }
        Call::ListEnded(_) | Call::FetchEnded(..) if reader != Reader::Party => {
            Err(Fault::denied("only operators read the postings that have ended"))
        }
        Call::ListEnded(query) => {
            let mut listing = ended::list(core, query, now)?;
            cooling::hide_ended_rollback_rules(core, query, &mut listing)?;
            Ok(Reply::Listing(core.local.attest(&call.to_bytes(), listing)))
        }
        Call::FetchEnded(query, hashes) => {
            ended::fetch(core, query.section, hashes).map(Reply::Postings)
        }
        Call::Rollbacks(..) if reader != Reader::Party => {
            Err(Fault::denied("only operators and readers ask about rollbacks"))
        }
        Call::Rollbacks(_, orders) => {
            let (roster, annex) =
                (core.local.cluster().roster_hash(), cooling::short_waits(core, orders)?);
            let listing = Listing { roster, now, entries: Vec::new(), annex };
            Ok(Reply::Listing(core.local.attest(&call.to_bytes(), listing)))
        }
        Call::Digests => digests(core, now),
        Call::Vetoed(statements) => vetoes::exchange(core, statements).map(Reply::Vetoed),
        Call::ExtendPolicy => {
            restrictions::extend_policy(&core.local)?;
            digests(core, now)
        }
    }
}

fn digests(core: &Core, now: Millis) -> Result<Reply, Fault> {
    let mut digests = Vec::new();
    for section in Section::ALL {
        digests.push(call::digest(core.local.sheet(section)?.live(now).map(Held::entry)));
    }
    digests.push(hash_of(&vetoes::remember(core)?.to_bytes()));
    Ok(Reply::Digests(digests))
}

/// Signs a listing. `off_board` is the entry of a veto that has just acted without a place on the board.
fn list(
    core: &Core,
    query: &Query,
    reader: &Reader,
    now: Millis,
    off_board: Option<Entry>,
) -> Result<Reply, Fault> {
    let sheet: &Sheet = &*core.local.sheet(query.section)?;
    let held: Vec<&Held> = match &query.only {
        Some(hash) => sheet.0.get(hash).into_iter().collect(),
        // An earlier program takes a listed posting that it cannot parse for a withheld one.
        None => sheet.0.values().filter(|held| sections::is_known_to(query, held)).collect(),
    };
    let held: Vec<&Held> =
        held.into_iter().filter(|h| is_shown(core, query, h, reader, now)).collect();
    let listing = Listing {
        roster: core.local.cluster().roster_hash(),
        now,
        entries: off_board.map_or_else(|| held.iter().map(|h| h.entry()).collect(), |e| vec![e]),
        annex: sections::annex(core, query, &held, reader)?,
    };
    Ok(Reply::Listing(core.local.attest(&query.to_bytes(), listing)))
}

fn is_shown(core: &Core, query: &Query, held: &Held, reader: &Reader, now: Millis) -> bool {
    let statements = query.viewer.as_ref().map_or(&[][..], |viewer| &viewer.statements);
    held.is_live(now)
        && match reader {
            Reader::Party => true,
            Reader::Client(client, groups) => {
                sections::concerns(core, held, client, groups, statements)
            }
        }
}
