//! Files that people bring and take away, with real processes: keys and signatures of other tools, and
//! where output goes.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod in_place;
mod readers;

use quorate_tests::{Cluster, binary, ok};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    process::{Command, Output},
};

/// All of these were made for this test, by the programs that their names say.
const OPENSSL_KEY: &str = "-----BEGIN PRIVATE KEY-----
MC4CAQAwBQYDK2VwBCIEIOKTTuuCBGzNT9m70W/Q63k7im/xR5t6qe8MVT3L+00M
-----END PRIVATE KEY-----
";
/// `openssl pkeyutl -sign -rawin`, of [`long_message`].
const OPENSSL_SIGNATURE: &str =
    "WxMG0/UcktF7fGO9bQPktrg3As+4WmgNppv1HBdYwijlAKzvjD6UMZAY2/9SBsQnmm/SxUiCSNKA/MtLOegkCA==";
const PUTTYGEN_KEY: &str = "-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAMwAAAAtz
c2gtZWQyNTUxOQAAACBbc+CoTmjMx9n7xamNjfutxpfoDlBjDSylXoUM+R6QXAAA
AKAHJmZ/ByZmfwAAAAtzc2gtZWQyNTUxOQAAACBbc+CoTmjMx9n7xamNjfutxpfo
DlBjDSylXoUM+R6QXAAAAEAvyZIqOxf1CXqVDcBBXuETfY8lH+kP7+ufHYojdchm
eltz4KhOaMzH2fvFqY2N+63Gl+gOUGMNLKVehQz5HpBcAAAAD29wc0BleGFtcGxl
Lm9yZwECAwQFBgcICQoLDA0O
-----END OPENSSH PRIVATE KEY-----
";
/// `ssh-keygen -Y sign -O hashalg=sha256`, as all that follow of "hello" and a newline.
const SSH_SIGNATURE: &str = "-----BEGIN SSH SIGNATURE-----
U1NIU0lHAAAAAQAAADMAAAALc3NoLWVkMjU1MTkAAAAgW3PgqE5ozMfZ+8WpjY37rcaX6A
5QYw0spV6FDPkekFwAAAAEZmlsZQAAAAAAAAAGc2hhMjU2AAAAUwAAAAtzc2gtZWQyNTUx
OQAAAEAw1c6Z56RqAcKTajT4MFmAQZNUuryJV+66JuzkW5NF3NNMStdXhGlRMZ4OTanI6n
2wQNSDPzBZ2HXEXOFEd+AJ
-----END SSH SIGNATURE-----
";
const MINISIGN_KEY: &str = "untrusted comment: minisign encrypted secret key
RWQAAEIyAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAX487Nv5Fc4zsBS+AZgkAbp4UWLw6ofqcs9zUOdAvkJ4IVZycFtCOon09NcNhdxaldEbqoW7OKYJUCivvBh6R3fe8fxFdNZkBAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=
";
const MINISIGN_PUBLIC: &str = "RWRfjzs2/kVzjH09NcNhdxaldEbqoW7OKYJUCivvBh6R3fe8fxFdNZkB";
const MINISIGN_SIGNATURE: &str = "untrusted comment: signature from minisign secret key
RURfjzs2/kVzjNmCqzGMN7h1YCFFwYfexOVIoTWh0WH4wvygcI+HNG7upHQOWrayni9TGrrv+jnK1rz7oWQFXDsFE41bhUZ/2Qs=
trusted comment: timestamp:1797608914\tfile:m.txt\thashed
l0DGY2n6wnvS1mTjiMMLJJPubfBDxSX+SeKioU+YTbtJ0HulQU1WX0GuUbv363aRcQPGWvlUKxOuRBJu8ymPBg==
";
/// `minisign -S -l`: over the file, not its hash.
const LEGACY_SIGNATURE: &str = "untrusted comment: signature from minisign secret key
RWRfjzs2/kVzjDPK4s8TiPyTuQNnUnOfg/rlD3IrSehvlnZuRKm5y82URNGqO4XWDji1Xpk2jVY8WtpEIYqN8YXfjh9f4fQafw4=
trusted comment: timestamp:1797608914\tfile:m.txt
Nx3lJ32r0jbzuEDQKFfR0lrROOr92JovTE1KQVn1HIL6fw5RxtFj2W/hb+CwDsahLYA0YYENetEaxqLbnkGmBw==
";
const SIGNIFY_KEY: &str = "untrusted comment: test secret key
RWRCSwAAAACQ6KVAx/mwnEnkonbrmF9GZxJ29M4bLJWOI912G53ma6CN3IwR9CX8cxKE1p6BN6Wg37K4+/wPQieE2O+6VjB95kU7oBJqJ6OmqEx9zGqW+19awip+rhNMwvkngXrpMgw=
";
const SIGNIFY_SIGNATURE: &str = "untrusted comment: verify with sig.pub
RWSOI912G53ma0e8Lw/i+QDHyiMuAmQconDonEIm75rb9SjhiifFMQ3jun/JZ0dtDbeEl4b5hY9YhPQzHWZqrOjeB9/1u12OkQc=
";

/// A directory for shell scripts, in which `q` is the CLI of the client and `op` that of an operator.
struct Folder<'a> {
    cluster: &'a Cluster,
    dir: tempfile::TempDir,
}

impl<'a> Folder<'a> {
    fn new(cluster: &'a Cluster) -> Self {
        Self { cluster, dir: tempfile::tempdir().unwrap() }
    }

    fn at(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.dir).unwrap().map(|entry| entry.unwrap().file_name());
        let mut names: Vec<_> = entries.map(|name| name.into_string().unwrap()).collect();
        names.sort();
        names
    }

    fn run(&self, script: &str) -> Output {
        let functions = r#"q() { "$QUORATE" --home "$CLIENT" "$@"; }
            op() { "$QUORATE" --home "$OPERATOR" "$@"; }"#;
        Command::new("sh")
            .args(["-c", &format!("{functions}\n{script}")])
            .env("QUORATE", binary("quorate"))
            .env("CLIENT", self.cluster.home("client"))
            .env("OPERATOR", self.cluster.home("operator-1"))
            .current_dir(&self.dir)
            .output()
            .unwrap()
    }
}

fn long_message() -> Vec<u8> {
    b"a line of a long message\n".repeat(200)
}

fn refused(out: &Output) -> String {
    assert!(!out.status.success(), "it was done");
    String::from_utf8_lossy(&out.stderr).into_owned()
}

fn file(cluster: &Cluster, name: &str, bytes: impl AsRef<[u8]>) -> String {
    let path = cluster.home("client").join(name);
    fs::write(&path, bytes).unwrap();
    path.to_str().unwrap().to_owned()
}

fn import(cluster: &Cluster, name: &str, key: &str) -> String {
    let from = file(cluster, &format!("{name}.key"), key);
    let arguments =
        ["key", "import", name, "--purpose", "sign", "--client=client", "--yes", "--from", &from];
    ok(&cluster.operator(&arguments))
}

#[test]
#[ignore = "ci"]
fn signatures_and_keys_of_other_tools_work() {
    let cluster = Cluster::of(3).threshold(2).start();
    let long = long_message();
    let verify = |key: &str, signature: &str, message: &[u8]| {
        let signature = file(&cluster, "signature", signature);
        cluster.client(&["verify", "--key", key, "--signature", &signature], message)
    };
    import(&cluster, "openssl", &format!("Bag Attributes\n    friendlyName: a\n{OPENSSL_KEY}"));
    ok(&verify("openssl", OPENSSL_SIGNATURE, &long));
    assert!(refused(&verify("openssl", OPENSSL_SIGNATURE, &long[1..])).contains("not verify"));
    import(&cluster, "ssh", PUTTYGEN_KEY);
    ok(&verify("ssh", SSH_SIGNATURE, b"hello\n"));
    import(&cluster, "signify", SIGNIFY_KEY);
    ok(&verify("signify", SIGNIFY_SIGNATURE, b"hello\n"));

    let text = import(&cluster, "minisign", MINISIGN_KEY);
    assert!(text.contains("carry its old key id, 8C7345FE363B8F5F"), "{text}");
    for signature in [MINISIGN_SIGNATURE, LEGACY_SIGNATURE] {
        let text = ok(&verify("minisign", signature, b"hello\n"));
        assert!(text.contains("trusted comment: timestamp:"), "{text}");
    }
    let public = ok(&cluster.client(&["key", "show", "minisign", "--minisign"], b""));
    assert_eq!(public.lines().nth(1), Some(MINISIGN_PUBLIC));
    let sign = ["sign", "--key", "minisign", "--format", "minisign"];
    let signed = ok(&cluster.client(&sign, b"new"));
    // The algorithm and the id, which end within the 14th character.
    let line = signed.lines().nth(1).unwrap();
    assert_eq!((&line[..2], &line[3..13]), ("RU", &MINISIGN_PUBLIC[3..13]));
    ok(&verify("minisign", &signed, b"new"));

    // 32 bytes that can be a seed or a scalar.
    let from = file(&cluster, "bytes", [9; 32]);
    let bytes = [
        "key",
        "import",
        "bytes",
        "--purpose",
        "sign",
        "--client=client",
        "--yes",
        "--from",
        &from,
    ];
    let text = refused(&cluster.operator(&bytes));
    assert!(text.contains("--seed") && text.contains("--scalar"), "{text}");
    ok(&cluster.operator(&[&bytes[..], &["--seed"]].concat()));

    output_goes_where_it_is_sent(&cluster);
    in_place::failed_commands_leave_their_input(&cluster);
    readers::replaced_files_keep_their_readers(&cluster);
}

/// On the same cluster, since each costs seconds.
fn output_goes_where_it_is_sent(cluster: &Cluster) {
    cluster.key("demo");
    let armored = ok(&cluster.client(&["encrypt", "--key", "demo", "--armor"], b"a secret"));
    let mail = format!("Hi,\n\n{}\n", armored.replace('\n', "\r\n> "));
    assert_eq!(ok(&cluster.client(&["decrypt"], mail.as_bytes())), "a secret");
    let out = file(cluster, "out", "old");
    fs::set_permissions(&out, fs::Permissions::from_mode(0o640)).unwrap();
    let link = format!("{out}.link");
    std::os::unix::fs::symlink(&out, &link).unwrap();
    for to in [&link, "-"] {
        let printed = ok(&cluster.client(&["decrypt", "--out", to], armored.as_bytes()));
        assert_eq!(printed, if to == "-" { "a secret" } else { "" });
    }
    assert_eq!(fs::read(&out).unwrap(), b"a secret");
    assert_eq!(fs::metadata(&out).unwrap().permissions().mode() & 0o777, 0o640);
    assert!(fs::symlink_metadata(&link).unwrap().is_symlink());

    // Among what others write into a redirected file, and through a second name of a file.
    let sealed = file(cluster, "sealed", &armored);
    let twin = format!("{out}.twin");
    fs::hard_link(&out, &twin).unwrap();
    let script = r#"(echo head; "$@" --out /dev/stdout; echo " tail") > "$0""#;
    let written = Command::new("sh")
        .args(["-c", script, &out])
        .arg(binary("quorate"))
        .arg("--home")
        .arg(cluster.home("client"))
        .args(["decrypt", &sealed])
        .status();
    assert!(written.unwrap().success());
    assert_eq!(fs::read(&twin).unwrap(), b"head\na secret tail\n");
    ok(&cluster.client(&["decrypt", "--out", &out], armored.as_bytes()));
    assert_eq!(fs::read(&twin).unwrap(), b"a secret");

    // The input, named either way.
    for named in [&[&out[..]][..], &["--in", &out]] {
        let sealed = cluster.client(&[&["encrypt", "--key", "demo"], named].concat(), b"");
        assert_eq!(ok(&cluster.client(&["decrypt", "-"], &sealed.stdout)), "a secret");
    }

    // Ended by a signal in the middle of a file.
    let input = format!("{out}.fifo");
    assert!(Command::new("mkfifo").arg(&input).status().unwrap().success());
    let arguments = ["encrypt", "--key", "demo", "--in", &input, "--out", &out];
    let mut child = cluster.start_quorate("client", &arguments);
    let writer = fs::OpenOptions::new().write(true).open(&input).unwrap();
    let parts = || {
        let names = fs::read_dir(cluster.home("client")).unwrap().map(|e| e.unwrap().file_name());
        names.filter(|name| name.to_string_lossy().contains(".part-")).count()
    };
    let begun = std::time::Instant::now();
    while parts() == 0 {
        assert!(begun.elapsed().as_secs() < 60, "nothing is begun");
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    let pid = child.id().to_string();
    assert!(Command::new("kill").args(["-TERM", &pid]).status().unwrap().success());
    assert_eq!(child.wait().unwrap().code(), Some(143));
    drop(writer);
    assert_eq!((parts(), fs::read(&out).unwrap()), (0, b"a secret".to_vec()));
}
