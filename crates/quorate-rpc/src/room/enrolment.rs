//! A new server's last step in a meeting: it takes the roster that its administrator confirms.

use super::{Room, topic};
use quorate_host::{ask, bounded, durable};
use quorate_types::{
    Cluster, ClusterBundle, Roster, RosterChain, armor,
    cluster_bundle::{FOUNDERS, founders_of, founders_text, parse_founders},
    invitation::{Invitation, Occasion, code, is_code},
};
use std::{
    io,
    path::{Path, PathBuf},
};

/// The files that tie a server's home to its cluster. A founding never replaces them.
#[derive(Debug)]
pub struct Enrolment<'a> {
    invitation: &'a Invitation,
    home: &'a Path,
    roster: PathBuf,
    /// The cluster that an earlier run of a founding has stored.
    stored: Option<Cluster>,
}

impl<'a> Enrolment<'a> {
    /// Reads what an earlier run has stored in the file `roster`.
    ///
    /// # Errors
    /// Fails if the home belongs to a cluster of other operators.
    pub fn open(invitation: &'a Invitation, home: &'a Path, roster: PathBuf) -> io::Result<Self> {
        let text = if invitation.occasion == Occasion::Founding { read(&roster)? } else { None };
        let stored = text.as_deref().map(cluster).transpose()?;
        if stored.as_ref().is_some_and(|stored| !stored.roster().is_operator(&invitation.host)) {
            return Err(other_cluster(home));
        }
        Ok(Self { invitation, home, roster, stored })
    }

    /// Returns whether an earlier run has stored the roster.
    #[must_use]
    pub fn is_repeated(&self) -> bool {
        self.stored.is_some()
    }

    /// Waits for the roster, stores it once its code is confirmed, and tells the host. Returns the
    /// cluster, and whether the room is still open.
    ///
    /// # Errors
    /// Fails if the roster lacks this `role`'s card, is of another cluster, or is not confirmed.
    pub async fn complete(
        &self,
        room: &mut Room,
        role: &str,
        has_card: impl Fn(&Roster) -> bool,
    ) -> io::Result<(Cluster, bool)> {
        if let Some(stored) = &self.stored
            && !room.try_flush().await?
        {
            return Ok((stored.clone(), false));
        }
        let host = self.invitation.host;
        let cluster = cluster(&String::from_utf8_lossy(&room.letter(host, topic::ROSTER).await?))?;
        if !has_card(cluster.roster()) || !cluster.roster().is_operator(&host) {
            return Err(io::Error::other(format!(
                "the roster has another card in this {role}'s place: tell the operators"
            )));
        }
        match &self.stored {
            Some(stored) if stored.fingerprint() == cluster.fingerprint() => {}
            Some(_) => return Err(other_cluster(self.home)),
            None => self.store(&cluster).await?,
        }
        room.send(topic::DONE, []);
        Ok((cluster, room.try_flush().await?))
    }

    async fn store(&self, cluster: &Cluster) -> io::Result<()> {
        let (name, expected) = (&cluster.roster().cluster, code(cluster.fingerprint().as_bytes()));
        let question = format!("Code of cluster {name}, as an operator reads it to you");
        // A relay must serve the others while its administrator types.
        let asking = move || ask::code(&question, |typed| is_code(typed, &expected));
        tokio::task::spawn_blocking(asking).await??;
        if self.invitation.occasion == Occasion::Founding {
            self.name_founders(cluster)?;
        }
        let text = RosterChain(cluster.chain().to_vec()).to_text();
        Ok(durable::replace(&self.roster, text.as_bytes(), 0o644)?)
    }

    fn name_founders(&self, cluster: &Cluster) -> io::Result<()> {
        let (path, signers) = (self.home.join(FOUNDERS), founders_of(cluster));
        // The code covers the roster's body, and not its signatures.
        if signers.len() < cluster.roster().operators.len() {
            return Err(io::Error::other("an operator's signature on the roster is missing"));
        }
        let Some(text) = read(&path)? else {
            return Ok(durable::replace(&path, founders_text(&signers).as_bytes(), 0o644)?);
        };
        let named = parse_founders(&text).map_err(io::Error::other)?;
        if named.iter().all(|key| signers.contains(key)) {
            Ok(())
        } else {
            Err(other_cluster(self.home))
        }
    }
}

fn cluster(text: &str) -> io::Result<Cluster> {
    let bundle = ClusterBundle::from_text(text).map_err(io::Error::other)?;
    Cluster::from_genesis(&bundle.rosters.0).map_err(io::Error::other)
}

/// Reads a file unless it is missing or empty, as a chart's bundle is before the founding.
fn read(path: &Path) -> io::Result<Option<String>> {
    match bounded::read(path, armor::MAX_TEXT as u64) {
        Ok(bytes) if bytes.trim_ascii().is_empty() => Ok(None),
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", path.display()))),
    }
}

fn other_cluster(home: &Path) -> io::Error {
    let advice =
        "if that one was abandoned, empty this folder, and ask for invitations with --anew";
    io::Error::other(format!("{} belongs to another cluster: {advice}", home.display()))
}
