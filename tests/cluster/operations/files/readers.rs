//! A replaced file keeps its readers: its owner, group, mode and ACL.

use super::Folder;
use quorate_tests::{Cluster, exited, ok, stderr};
use rustix::fs::{XattrFlags, getxattr, setxattr};
use std::{
    fs::{self, Permissions},
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    path::Path,
};

pub(super) fn replaced_files_keep_their_readers(cluster: &Cluster) {
    let folder = Folder::new(cluster);
    ok(&folder.run("echo secret | q encrypt --key demo --out sealed"));
    let (listed, plain) = (folder.at("listed"), folder.at("plain"));
    for path in [&listed, &plain] {
        create(path, 0o640);
    }
    setxattr(&listed, ACCESS, &acl(SERVICE), XattrFlags::empty()).unwrap();
    // New files in the directory get a reader that neither old file has.
    setxattr(folder.at("."), "system.posix_acl_default", &acl(STRANGER), XattrFlags::empty())
        .unwrap();
    for (name, path) in [("listed", &listed), ("plain", &plain)] {
        let before = readers(path);
        for (command, code) in
            [("q decrypt sealed --out", 0), ("op key disable demo --order-out", 9)]
        {
            exited(&folder.run(&format!("{command} {name}")), code);
            assert_eq!(readers(path), before, "{command} {name}");
        }
    }
    if rustix::process::geteuid().is_root() {
        other_users_keep_the_readers_or_refuse(cluster);
        full_disk_leaves_a_linked_file_whole(cluster);
    } else {
        eprintln!("skipped: files of other users need root");
    }
}

/// Runs as root, and as a user who cannot give files away.
fn other_users_keep_the_readers_or_refuse(cluster: &Cluster) {
    let folder = Folder::new(cluster);
    let setup = format!(
        "echo secret | q encrypt --key demo --out sealed && cp -r \"$CLIENT\" home && \
         chown -R {DEPLOYER} . && chmod 755 ."
    );
    ok(&folder.run(&setup));
    // The capability lets this user reach the binary, wherever the checkout is.
    let deployer = format!(
        "setpriv --reuid {DEPLOYER} --regid {STAFF} --groups {SERVICE} --inh-caps +dac_read_search \
         --ambient-caps +dac_read_search \"$QUORATE\" --home home"
    );
    let path = folder.at("f");
    for (user, owner, group, mode, is_replaced) in [
        ("q", SERVICE, SERVICE, 0o440, true),
        (&deployer, SERVICE, SERVICE, 0o660, true),
        (&deployer, DEPLOYER, SERVICE, 0o640, true),
        (&deployer, DEPLOYER, STRANGER, 0o640, true),
        (&deployer, SERVICE, SERVICE, 0o640, false),
    ] {
        create(&path, mode);
        chown(&path, Some(owner), Some(group)).unwrap();
        let before = readers(&path);
        let out = folder.run(&format!("{user} decrypt sealed --out f"));
        let case = format!("{before:?}: {}", stderr(&out));
        assert_eq!(readers(&path), before, "{case}");
        assert_eq!(out.status.success(), is_replaced, "{case}");
        assert_eq!(stderr(&out).contains("who can read it"), !is_replaced, "{case}");
        let content = if is_replaced { "secret\n" } else { "old" };
        assert_eq!(fs::read_to_string(&path).unwrap(), content, "{case}");
        assert_eq!(folder.names(), ["f", "home", "sealed"], "{case}");
    }
}

/// The disk has room for the output beside the file, and not for its copy into the file.
fn full_disk_leaves_a_linked_file_whole(cluster: &Cluster) {
    let script = r#"head -c 400000 /dev/urandom > plain && mkdir disk && unshare --mount sh -c '
        mount -t tmpfs -o size=1m tmpfs disk && cp plain disk/f && ln disk/f disk/link &&
        ! "$QUORATE" --home "$CLIENT" encrypt --armor --key demo disk/f --out disk/f &&
        cmp plain disk/f && ls disk'"#;
    let out = Folder::new(cluster).run(script);
    assert_eq!(ok(&out), "f\nlink\n");
    assert!(stderr(&out).contains("No space left"), "{}", stderr(&out));
}

fn create(path: &Path, mode: u32) {
    fs::write(path, "old").unwrap();
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

fn readers(path: &Path) -> (u32, u32, u32, Option<Vec<u8>>) {
    let (file, mut acl) = (path.metadata().unwrap(), [0; 256]);
    let length = getxattr(path, ACCESS, &mut acl[..]).ok();
    (file.uid(), file.gid(), file.mode(), length.map(|length| acl[..length].to_vec()))
}

/// An ACL in the kernel's format, which lets one user read beside the owner.
fn acl(reader: u32) -> Vec<u8> {
    // The tag, rights and id of the owner, the named user, the group, the mask and all others.
    let entries = [(1, 6, !0), (2, 4, reader), (4, 0, !0), (16, 4, !0), (32, 0, !0)];
    let words = entries.into_iter().flat_map(|(tag, rights, id)| [tag | (rights << 16), id]);
    [2].into_iter().chain(words).flat_map(u32::to_le_bytes).collect()
}

const ACCESS: &str = "system.posix_acl_access";
const DEPLOYER: u32 = 4001;
const SERVICE: u32 = 4002;
const STRANGER: u32 = 4003;
const STAFF: u32 = 4200;
