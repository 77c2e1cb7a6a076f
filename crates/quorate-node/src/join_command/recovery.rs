//! A recovery in one command. The new node grows in a folder of the old home and then takes its place,
//! so no unit, volume or chart changes.

use super::{JoinArgs, KEK_FILE, failed};
use crate::{
    Failure,
    recovery_commands::{SIGNERS_RELEASE, failure, print_stakes, warn},
};
use quorate_host::{ask, durable};
use quorate_node::{
    Config, KekSource, config, kek,
    recovery::{self, BEFORE_RECOVERY as OLD, Dealing, NewHome},
    succession::FORMER,
};
use quorate_rpc::room::{MAX_ROOM, Room, now, topic};
use quorate_types::invitation::{Invitation, Site, code};
use std::{
    fs, io,
    path::{self, Path, PathBuf},
};

/// The new home, until the switch.
const NEW: &str = "recovered";
/// The recovery's folder, until the switch.
const FILES: &str = "recovery-files";
/// Marks a new home whose predecessor's dealings are safe with the host. It names the old home's folder.
const DEALT: &str = "dealt";

pub(super) async fn join(
    args: &JoinArgs,
    invitation: &Invitation,
    site: &Site,
    room: &mut Room,
) -> Result<(), Failure> {
    let home = &args.home;
    if !home.join(NEW).join(DEALT).exists() {
        deal(args, invitation, site, room).await?;
    }
    switch(home).map_err(|error| Failure::config(format!("{}: {error}", home.display())))?;
    println!(
        "The new node is in place. Start it; with systemd: systemctl enable --now quorate-node"
    );
    Ok(())
}

async fn deal(
    args: &JoinArgs,
    invitation: &Invitation,
    site: &Site,
    room: &mut Room,
) -> Result<(), Failure> {
    let (home, new, files) = (&args.home, args.home.join(NEW), args.home.join(FILES));
    let old = old_settings(args)?;
    let from = [own_disks(home, old.as_ref()), args.from.clone()].concat();
    let outside =
        old.as_ref().map(|config| config.kek.clone()).filter(|kek| !kek::lies_in(kek, home));
    let Site { index, name, endpoint, provider, home: seat, location } = site.clone();
    let successor = NewHome {
        home: new.clone(),
        name: Some(name),
        index: Some(index),
        endpoint: Some(endpoint),
        provider: Some(provider),
        home_jurisdiction: Some(seat),
        location: Some(location),
        listen: args.listen.or(old.as_ref().map(|config| config.listen)),
        metrics_listen: args.metrics_listen,
        kek: Some(args.kek()?.or(outside).unwrap_or_else(|| KekSource::File(KEK_FILE.into()))),
    };
    let out = home.join("offer.qvol");
    let offer = recovery::prepare(Some(&successor), &from, &out).map_err(failure)?;
    args.write_archive(&new)?;
    offer.disks.iter().for_each(|disk| println!("{}: {} shares", disk.home.display(), disk.shares));
    // That warning names the new home, which will move.
    offer.warnings.iter().filter(|w| Some(*w) != offer.archive_warning.as_ref()).for_each(warn);
    if args.from.iter().chain([home]).any(|old| leaves_archive(old, args.archive())) {
        warn(format!(
            "the new node will not archive its log where the old one did. Before you start it, \
             write {} with a place of its own there",
            home.join("archive.toml").display()
        ));
    }
    // The first card stays, and a second run may offer more disks.
    room.send(topic::CARD, offer.node.map(|node| *node.identity.as_bytes()).unwrap_or_default());
    room.send(topic::OFFER, quorate_host::bounded::read(&out, MAX_ROOM as u64).map_err(failed)?);
    println!("{SIGNERS_RELEASE}");
    println!(
        "code {}: read it to every operator who signs",
        code(&offer.code.unwrap_or_default().0)
    );

    // The host sends the roster once a quorum has signed.
    let is_signed = |topic: &str| topic == "file/plan.qvol" || topic.ends_with(".signed.qvol");
    room.letter(invitation.host, topic::ROSTER).await.map_err(failed)?;
    room.wait(&is_signed, |_| Some(())).await.map_err(failed)?;
    let _ = fs::remove_dir_all(&files);
    room.save_files(&files).map_err(failed)?;
    let dealing = Dealing::open(&files, &new, &from, now(), warn).map_err(failure)?.replacing(home);
    print_stakes(&dealing);
    let hash = dealing.recovery().decree().hash();
    let question = "The 16 digits of the recovery, as an operator reads them to you";
    let fits = |typed: &str| recovery::names(typed, &hash);
    let typed = ask::recovery_digits(question, fits).map_err(failed)?;
    let dealt = dealing.deal(Some(&typed), now()).map_err(failure)?;
    dealt.warnings.iter().for_each(warn);
    let names = dealt.disks.iter().filter_map(|disk| disk.file.file_name());
    let names: Vec<_> = names.map(|name| name.to_string_lossy()).collect();
    names.iter().try_for_each(|name| room.send_file(&files, name)).map_err(failed)?;
    // The host must not find this letter before the files.
    room.wait(&|_| false, |_| Some(())).await.map_err(failed)?;
    let codes = dealt.disks.iter().map(|disk| Ok(code(&fs::read(&disk.file)?)));
    room.send(topic::DONE, codes.collect::<io::Result<Vec<_>>>().map_err(failed)?.join("\n"));
    room.letter(invitation.host, &topic::received(&site.name)).await.map_err(failed)?;
    let folder = format!("{OLD}{}", hash.short());
    durable::replace(&new.join(DEALT), folder.as_bytes(), 0o644)
        .map_err(io::Error::from)
        .map_err(failed)
}

/// Returns the settings of the node that the home has, unless [`switch`] would harm a key.
fn old_settings(args: &JoinArgs) -> Result<Option<Config>, Failure> {
    let (home, shown) = (&args.home, args.home.display());
    if !home.join(config::FILE).exists() {
        return match ["identity.key", "store", FORMER].iter().find(|name| home.join(name).exists())
        {
            None => Ok(None),
            Some(name) => Err(Failure::config(format!(
                "{shown} has `{name}` but no node.toml, so its shares cannot be offered. Restore that \
                 file, or write it with the help of `quorate-node config`. To go on without this \
                 disk, move the home's contents aside, and keep them"
            ))),
        };
    }
    if args.kek()?.is_some_and(|kek| kek::lies_in(&kek, home)) {
        return Err(Failure::config(format!(
            "the key-encryption key lies in {shown}, whose contents are set aside and later erased: \
             name one outside it"
        )));
    }
    Config::load(home).map(Some).map_err(Failure::from_config)
}

/// Returns the home, which stands for the earlier ones inside it. Without a store, it returns those.
fn own_disks(home: &Path, config: Option<&Config>) -> Vec<PathBuf> {
    match config.map(|config| &config.store) {
        Some(store) if store.exists() => return vec![home.to_owned()],
        Some(store) => warn(format!("{} is missing, so no shares come from it", store.display())),
        None => {}
    }
    recovery::earlier_homes(home, warn)
}

/// Returns whether an old home may archive its log elsewhere than in `archive`.
fn leaves_archive(home: &Path, archive: Option<&Path>) -> bool {
    let text = match fs::read_to_string(home.join("archive.toml")) {
        Ok(text) => text,
        Err(error) => return error.kind() != io::ErrorKind::NotFound,
    };
    let settings: toml::Table = toml::from_str(&text).unwrap_or_default();
    let folder = settings.get("folder").and_then(toml::Value::as_str);
    let both = folder.zip(archive.and_then(|archive| path::absolute(archive).ok()));
    !both.is_some_and(|(folder, archive)| Path::new(folder).starts_with(archive))
}

/// Moves the old home into a folder, and the new one out of its own. The settings go last both times, so
/// no node starts from a mixture, and a repeated run sees how far the first has come.
fn switch(home: &Path) -> io::Result<()> {
    let new = home.join(NEW);
    let old = home.join(fs::read_to_string(new.join(DEALT))?);
    if new.join(config::FILE).exists() {
        if home.join(config::FILE).exists() {
            durable::create_folder(&old)?;
            // The administrator's freezes go on.
            let stays =
                |name: &str| [NEW, "frozen", "lost+found"].contains(&name) || name.starts_with(OLD);
            move_all(home, &old, stays)?;
            println!("Keep {} until all keys are back, and then erase it.", old.display());
        }
        move_all(&new, home, |name| name == DEALT)?;
    }
    fs::remove_dir_all(new)
}

fn move_all(from: &Path, to: &Path, stays: impl Fn(&str) -> bool) -> io::Result<()> {
    let mut names =
        fs::read_dir(from)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| !stays(&name.to_string_lossy()));
    names.sort_by_key(|name| name == config::FILE);
    for name in names {
        fs::rename(from.join(&name), to.join(&name))?;
        durable::sync_name(&to.join(&name))?;
        durable::sync_name(&from.join(&name))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_folder_continues_an_archive() {
        let home = tempfile::tempdir().unwrap();
        let archive = Some(Path::new("/archive"));
        assert!(!leaves_archive(home.path(), archive));
        for (text, archive, leaves) in [
            ("folder = '/archive/node-1-00'", archive, false),
            ("folder = '/archive/node-1-00'", None, true),
            ("folder = '/mounted/node-1-00'", archive, true),
            ("command = ['upload']", archive, true),
        ] {
            fs::write(home.path().join("archive.toml"), text).unwrap();
            assert_eq!(leaves_archive(home.path(), archive), leaves, "{text}");
        }
        fs::write(home.path().join("archive.toml"), b"\xff\xfe").unwrap();
        assert!(leaves_archive(home.path(), archive), "unreadable settings are not absent");
    }

    #[test]
    fn an_interrupted_switch_is_finished() {
        let old = [("identity.key", "old"), ("node.toml", "old")];
        // Each prefix of the renames is what a crash can leave.
        for done in 0..=4 {
            let dir = tempfile::tempdir().unwrap();
            let (home, new, kept) =
                (dir.path(), dir.path().join(NEW), dir.path().join("before-recovery-1"));
            [&new, &kept].iter().for_each(|folder| fs::create_dir(folder).unwrap());
            fs::write(new.join(DEALT), "before-recovery-1").unwrap();
            for (at, (name, text)) in old.iter().enumerate() {
                fs::write(if done > at { &kept } else { home }.join(name), text).unwrap();
                fs::write(if done > at + 2 { home } else { &new }.join(name), "new").unwrap();
            }
            switch(home).unwrap();
            for (name, _) in old {
                assert_eq!(fs::read_to_string(home.join(name)).unwrap(), "new", "{done}");
                assert_eq!(fs::read_to_string(kept.join(name)).unwrap(), "old", "{done}");
            }
            assert!(!new.exists());
        }
    }
}
