//! The invariant about the audit history: it outlives the nodes, and admits what it lacks.

use super::Life;
use crate::{
    failure::{Result, ensure},
    step::{Decision, Host},
    world::{ARCHIVES, list, text},
};
use serde_json::Value;
use std::{collections::BTreeMap, fs, path::Path};

/// What the test knows of the past without any log.
#[derive(Default)]
pub(super) struct Past {
    /// The number of freezes, by reason and author.
    freezes: BTreeMap<(String, String), usize>,
    has_renewed: bool,
    has_replaced: bool,
}

impl Past {
    pub(super) fn has_retired(&self) -> bool {
        self.has_renewed || self.has_replaced
    }
}

impl Life {
    pub(super) fn note_freeze_by(&mut self, decision: Decision, author: &str) {
        // Nodes of the last release log no decision's text.
        let is_logged = !self.model.outdated.iter().any(|host| matches!(host, Host::Node(_)));
        if is_logged && let Decision::Freeze(target) | Decision::FreezeAlone(target) = decision {
            *self
                .past
                .freezes
                .entry((format!("reason: {target:?}"), author.into()))
                .or_default() += 1;
        }
    }

    /// Takes a home out of service, and keeps its disk.
    pub(super) fn retire(&mut self, home: &str) -> Result {
        if self.world.path(home).join("store").exists() {
            self.past.has_replaced = true;
            fs::rename(self.world.path(home), self.world.path(&self.file("retired")))?;
        }
        self.discard(home)
    }

    /// Renewed nodes list the freezes of their former identities, without any option.
    pub(super) fn check_renewed_history(&mut self) -> Result {
        self.past.has_renewed = true;
        let is_kept = !self.past.has_replaced
            && self.recoveries.is_empty()
            && self.model.is_whole()
            && self.model.unerased.count() == 0
            && !self.model.is_earlier_release;
        if is_kept { self.eventually(|life| life.check_freezes("")) } else { Ok(()) }
    }

    /// Reads the archives and all disks, and ends the cluster.
    pub(super) fn check_history(&mut self) -> Result {
        let has_retired = self.past.has_retired() || !self.recoveries.is_empty();
        if !has_retired || self.model.is_earlier_release {
            return Ok(());
        }
        self.world.note("==== history");
        self.check_freezes("--from .")?;
        let data = self.data.values().filter(|data| !data.decryptions.is_empty());
        let Some(data) = data.max_by_key(|data| data.decryptions.values().sum::<usize>()) else {
            return Ok(());
        };
        fs::write(self.world.path("sought"), data.bytes.as_ref().expect("it was decrypted"))?;
        let all = self.find("--from .", &[0])?;
        for (client, count) in &data.decryptions {
            let named = uses(&all).filter(|used| used["client"] == *client).count();
            ensure!(
                named >= *count,
                History,
                "{named} of {count} decryptions by {client} are named"
            );
        }
        fs::create_dir(self.world.path("missing"))?;
        let ran = self.world.quorate(&self.operator(), "audit find sought --from missing");
        // No log at all is left of a lost key, and the command fails with that reason.
        let is_lost =
            self.model.keys.keys().all(|name| name.to_string() != data.key.name().as_str());
        if !(is_lost && ran.code == 1 && ran.stderr.contains(r#""code":"unknown_key""#)) {
            check_admitted(&all, &ran.exits(&[0, 6])?.json())?;
            let first = &all["items"][0]["uses"][0]["at"];
            if let Some(later) = uses(&all).find(|used| used["at"] != *first) {
                let codes: &[i32] = if is_lost { &[0, 1, 6] } else { &[0, 6] };
                self.find(&format!("--from missing --until {}", text(&later["time"])), codes)?;
            }
        }

        self.world.stop_all();
        self.check_freezes("--from .")?;
        // Without any log, no answer may pass for "nobody".
        self.world.quorate(&self.operator(), "order list --from missing").exits(&[6])?;
        self.world.quorate(&self.operator(), "audit query --from missing").exits(&[1])?;
        // Nodes that were lost within seconds have archived nothing, and their successors may not have yet.
        if !has_checkpoint(&self.world.path(ARCHIVES)) {
            return self.find(&format!("--from {ARCHIVES}"), &[1]).map(drop);
        }
        let archived = self.find(&format!("--from {ARCHIVES}"), &[0, 6])?;
        check_admitted(&all, &archived)?;
        self.check_alteration(&archived)
    }

    /// One flipped bit gets its archive named, and no other.
    fn check_alteration(&self, archived: &Value) -> Result {
        let copy = list(&archived["copies"]).find(|copy| copy["size"] != 0);
        ensure!(copy.is_some(), History, "no archive is read: {archived}");
        let path = copy.map_or("", |copy| text(&copy["path"]));
        let size = copy.and_then(|copy| copy["size"].as_u64()).unwrap_or_default();
        let tile = quorate_audit::Tile::in_tree(0, 0, size).expect("it has entries");
        let file = self.world.path(path).join(tile.entries_path());
        let mut bytes = fs::read(&file)?;
        *bytes.last_mut().expect("it has entries") ^= 1;
        fs::write(file, bytes)?;
        let altered = self.find(&format!("--from {ARCHIVES}"), &[5])?;
        let named = list(&altered["copies"]).filter(|copy| !copy["defect"].is_null());
        let named: Vec<_> = named.map(|copy| text(&copy["path"])).collect();
        ensure!(named == [path], History, "{path} is altered, and {named:?} are named");
        Ok(())
    }

    fn check_freezes(&self, options: &str) -> Result {
        let listed = self.world.quorate(&self.operator(), &format!("order list {options}"));
        let may_find_none = self.past.freezes.is_empty() && options.contains("--from");
        let listed = listed.exits(if may_find_none { &[0, 6] } else { &[0] })?.json();
        for ((reason, author), count) in &self.past.freezes {
            let found = list(&listed).filter(|decision| {
                decision["kind"] == "freeze"
                    && list(&decision["content"]).any(|line| text(line).trim() == reason)
                    && list(&decision["signed_by"]).any(|signer| signer == author)
            });
            let found = found.count();
            ensure!(
                found >= *count,
                History,
                "{found} of {count} freezes by {author} have {reason}"
            );
        }
        Ok(())
    }

    fn find(&self, options: &str, codes: &[i32]) -> Result<Value> {
        let line = format!("audit find sought {options}");
        Ok(self.world.quorate(&self.operator(), &line).exits(codes)?.json())
    }
}

fn has_checkpoint(path: &Path) -> bool {
    let mut entries = fs::read_dir(path).into_iter().flatten().flatten();
    path.ends_with("checkpoint") || entries.any(|entry| has_checkpoint(&entry.path()))
}

fn uses(found: &Value) -> impl Iterator<Item = &Value> {
    list(&found["items"][0]["uses"])
}

/// Each decryption that a search with fewer logs lacks was logged in a period that it calls uncovered.
fn check_admitted(all: &Value, fewer: &Value) -> Result {
    for used in uses(all).filter(|used| uses(fewer).all(|other| other["id"] != used["id"])) {
        let is_admitted = list(&used["entries"]).any(|entry| {
            let at = entry["at"].as_u64();
            list(&fewer["uncovered"]).any(|period| {
                period["since"].as_u64() <= at
                    && period["until"].as_u64().is_none_or(|until| at < Some(until))
                    && list(&period["nodes"]).any(|node| *node == entry["node"])
            })
        });
        ensure!(is_admitted, History, "{used} is in none of the periods {}", fewer["uncovered"]);
    }
    Ok(())
}
