//! An operator's signature on the first roster, and the home that results from it.
//!
//! The home keeps the signature with the confirmed cards of the custodians. A repeated command thus
//! needs no card and no code of a party that has left.

use super::description::Description;
use crate::{
    commands::{
        cluster::init::bundle::{CONFIG, complete, summary},
        plan::FILE,
        relay::failed,
        review,
    },
    context::Context,
    error::Failure,
    io::{
        output::{Report, print_line, shell_word},
        text_file,
    },
    time::now,
};
use quorate_client::{
    backup::{Custodian, CustodianCard},
    ssh_agent::SshAgent,
};
use quorate_crypto::{IdentityKey, hash::Label};
use quorate_host::durable;
use quorate_types::{
    Cluster, Format, Millis, Roster, RosterChain, Signed, SignedRoster, armor,
    cluster_bundle::founders_of, invitation::code, roster::fingerprint,
};
use serde_json::json;
use std::path::Path;

/// The file in the home.
const KEPT: &str = "founding.signed";

/// What an operator has confirmed and signed.
pub(super) struct Signature {
    pub(super) roster: Roster,
    pub(super) signed: SignedRoster,
    pub(super) custodians: Vec<CustodianCard>,
}

impl Signature {
    /// Shows the cluster, signs it, and stores the signature before anybody else can have it.
    pub(super) fn new(
        cx: &Context,
        description: &Description,
        (roster, custodians): (Roster, Vec<CustodianCard>),
        key: &IdentityKey,
        yes: bool,
    ) -> Result<Self, Failure> {
        roster.check().map_err(Failure::verification)?;
        let (mut signed, date) = (Signed::unsigned(roster.to_bytes()), roster.written_at);
        refuse_other_cluster(cx, &signed)?;
        if date > now().plus(Millis::DAY) {
            return Err(Failure::verification(format!(
                "the roster is dated {date}: correct the founder's clock or yours, and begin with --anew"
            )));
        }
        let lines = [summary(&roster), description.settings(), vec![format!("  dated {date}")]];
        review::ask(&lines.concat(), "Sign this cluster", yes)?;
        let fingerprint = fingerprint(&signed.body);
        SshAgent::from_env().sign_as(key, &roster, &mut signed, Label::SIG_ROSTER, &fingerprint)?;
        let signed = SignedRoster(signed);
        let mut text = RosterChain(vec![signed.clone()]).to_text();
        text.extend(custodians.iter().map(|card| armor::write(Custodian::TITLE, card)));
        durable::replace(&cx.new_home_dir()?.join(KEPT), text.as_bytes(), 0o644)
            .map_err(|error| failed(error.into()))?;
        Ok(Self { roster, signed, custodians })
    }

    /// Returns the signature that an earlier run has given to this description.
    pub(super) fn read(dir: &Path, description: &Description) -> Result<Option<Self>, Failure> {
        let path = dir.join(KEPT);
        if !path.exists() {
            return Ok(None);
        }
        let damaged = |error| Failure::verification(format!("{}: {error}", path.display()));
        let text = text_file::read(&path)?;
        let cards = armor::parts(&text).filter(|part| part.title == Custodian::TITLE.0);
        let cards = cards.map(|part| armor::read(Custodian::TITLE, part.text));
        let custodians = cards.collect::<Result<_, _>>().map_err(damaged)?;
        let Some(signed) = RosterChain::from_text(&text).map_err(damaged)?.0.pop() else {
            return Ok(None);
        };
        let roster = Roster::from_bytes(&signed.0.body).map_err(damaged)?;
        Ok((roster.nonce == description.nonce()).then_some(Self { roster, signed, custodians }))
    }

    /// Completes the home with the roster that all operators have signed, and writes the cluster's file.
    pub(super) fn finish(
        &self,
        cx: &Context,
        description: &Description,
        whole: SignedRoster,
    ) -> Result<Report, Failure> {
        if whole.0.body != self.signed.0.body {
            return Err(Failure::verification("another roster has arrived than you have signed"));
        }
        refuse_other_cluster(cx, &whole.0)?;
        let cluster = Cluster::from_genesis(&[whole]).map_err(Failure::verification)?;
        if founders_of(&cluster).len() < self.roster.operators.len() {
            return Err(Failure::verification("an operator's signature on the roster is missing"));
        }
        let dir = &cx.new_home_dir()?;
        let config = dir.join(CONFIG);
        if !config.exists() {
            complete(dir, &cluster, Some(description.threshold))?;
        }
        let (fingerprint, name) = (cluster.fingerprint(), &cluster.roster().cluster);
        let is_free = |file: &&Path| {
            !file.exists()
                || text_file::read(file).is_ok_and(|text| text.contains(&fingerprint.to_string()))
        };
        let other = dir.join(FILE);
        let file = Some(Path::new(FILE)).filter(is_free).unwrap_or(&other);
        if !file.exists() {
            text_file::write(file, &description.first_file(fingerprint, &self.custodians))?;
        }
        print_line(format_args!(
            "code {} of cluster {name}: read it to every administrator",
            code(fingerprint.as_bytes())
        ))?;
        let text = self.next_steps(cx, description, file);
        Ok(Report::new(text, json!({ "fingerprint": fingerprint.to_string(), "file": file })))
    }

    /// Returns the commands that make the cluster safe, as this operator has to type them.
    fn next_steps(&self, cx: &Context, description: &Description, file: &Path) -> String {
        let Roster { cluster: name, quorum, .. } = &self.roster;
        let home = cx
            .home
            .as_ref()
            .map(|home| format!(" --home {}", shell_word(home)))
            .unwrap_or_default();
        let named = (file != Path::new(FILE)).then(|| format!(" {}", shell_word(file)));
        let options = named.unwrap_or_default() + &home;
        let own = (!description.has_own_nodes())
            .then_some(" To make every key need a node of your own, name them as own_nodes there.");
        format!(
            "Cluster {name} is founded, and not safe yet. {} states its backup and rules.{}\nIts cooling-off also \
             delays the repair of a mistake by 48 hours. To let all operators together cut that to 15 minutes, \
             uncomment quick_rollback in every operator's file now.\nOnce nodes and coordinators \
             run, {quorum} operators each run: quorate apply{options}\nThen keep your key on paper (quorate operator \
             backup{home}), and ask: quorate doctor{options}",
            file.display(),
            own.unwrap_or_default(),
        )
    }
}

fn refuse_other_cluster(cx: &Context, roster: &Signed) -> Result<(), Failure> {
    let dir = cx.new_home_dir()?;
    if dir.join(CONFIG).exists() && cx.home()?.cluster().chain()[0].0.body != roster.body {
        return Err(super::home_is_taken(&dir));
    }
    Ok(())
}
