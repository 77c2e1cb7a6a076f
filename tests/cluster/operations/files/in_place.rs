//! Commands whose output names their input: they lose nothing that could be read before.

use super::Folder;
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_tests::{Cluster, ok, stderr};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use serde_json::json;
use std::fs;

/// Runs `encrypt`, `decrypt` and `reencrypt` in place on random files. A failure must leave the file
/// as it was, and after a success the file must still yield every plaintext.
#[test]
#[ignore = "ci"]
fn conversions_in_place_lose_no_plaintext() {
    let cluster = Cluster::of(3).threshold(2).start();
    ok(&cluster.operator(&["key", "create", "k", "--purpose", "wrap", "--client", "client"]));
    let secrets = Secrets::new(&cluster);
    for seed in 0..CASES {
        let rng = &mut StdRng::seed_from_u64(seed);
        let (verb, is_batch) =
            (["encrypt", "decrypt", "reencrypt"][seed as usize % 3], seed % 2 == 1);
        let mut pieces = vec![secrets.piece(rng, verb, is_batch, true)];
        for _ in 0..rng.random_range(0..3) {
            let piece = secrets.piece(rng, verb, is_batch, false);
            pieces.insert(rng.random_range(0..=pieces.len()), piece);
        }
        let before: Vec<u8> = pieces.iter().flat_map(|piece| piece.bytes.clone()).collect();
        let folder = Folder::new(&cluster);
        fs::write(folder.at("f"), &before).unwrap();

        let batch = if is_batch { "--jsonl" } else { "" };
        let armor = if is_batch || verb == "decrypt" || rng.random() { "" } else { "--armor" };
        let key = if verb == "decrypt" { "" } else { "--key k" };
        let way = *WAYS[..WAYS.len() - usize::from(!is_batch)].choose(rng).unwrap();
        let script = way.replace("RUN", &format!("q {verb} {key} --context t=a {batch} {armor}"));
        let out = folder.run(&script);
        let case = format!("seed {seed}, {script}: {}", stderr(&out));

        assert!(folder.names().iter().all(|name| name == "f" || name == "link"), "{case}");
        let is_convertible = match is_batch {
            true => pieces.iter().all(|piece| piece.is_convertible),
            false => verb == "encrypt" || pieces.len() == 1,
        };
        if !out.status.success() {
            assert!(fs::read(folder.at("f")).unwrap() == before, "changed by a failure: {case}");
            assert!(!is_convertible, "refused: {case}");
            continue;
        }
        let opened = match verb {
            "decrypt" => fs::read(folder.at("f")).unwrap(),
            _ => folder.run(&format!("q decrypt --context t=a {batch} f")).stdout,
        };
        if verb == "encrypt" && !is_batch {
            assert!(opened == before, "{case}");
            continue;
        }
        let opened = String::from_utf8_lossy(&opened);
        for plaintext in pieces.iter().flat_map(|piece| &piece.plaintexts) {
            let is_kept = opened.contains(plaintext) || opened.contains(&base64(plaintext));
            assert!(is_kept, "{plaintext:.20} is lost: {case}");
        }
    }
    other_outputs_are_still_written(&cluster, &secrets);
}

/// The file of `--out` gets error lines if it is not the input, and text around a block is allowed.
fn other_outputs_are_still_written(cluster: &Cluster, secrets: &Secrets) {
    let folder = Folder::new(cluster);
    let line = |secret: &Secret| format!("{}\n", json!({ "ciphertext": base64(&secret.binary) }));
    fs::write(folder.at("f"), line(&secrets.own[0]) + &line(&secrets.foreign)).unwrap();
    let run = "q reencrypt --key k --context t=a --jsonl --out g";
    for script in [format!("{run} f"), format!("cat f | {run}"), format!("{run} < f")] {
        fs::write(folder.at("g"), line(&secrets.own[1])).unwrap();
        assert_eq!(folder.run(&script).status.code(), Some(5), "{script}");
        let written = fs::read_to_string(folder.at("g")).unwrap();
        assert!(written.lines().nth(1).is_some_and(|line| line.contains("error")), "{script}");
    }

    let Secret { armored, plaintext, .. } = &secrets.own[0];
    fs::write(folder.at("f"), format!("Hi,\n{armored}Bob\n")).unwrap();
    assert_eq!(&ok(&folder.run("cat f | q decrypt --context t=a --out g && cat g")), plaintext);
    fs::write(folder.at("f"), armored.repeat(2)).unwrap();
    let doubled = folder.run("q decrypt --context t=a f");
    assert_eq!((doubled.status.code(), &doubled.stdout[..]), (Some(5), &b""[..]));
    assert!(stderr(&doubled).contains("more than one ciphertext"));
}

/// A part of a file.
struct Piece {
    bytes: Vec<u8>,
    /// What the owner can read in it, with or without a key.
    plaintexts: Vec<String>,
    /// Whether the command should convert it as a line.
    is_convertible: bool,
}

struct Secret {
    plaintext: String,
    binary: Vec<u8>,
    armored: String,
}

struct Secrets {
    /// Under the context of the commands. The last fills its chunk exactly.
    own: [Secret; 3],
    /// Under another context.
    foreign: Secret,
}

impl Secrets {
    fn new(cluster: &Cluster) -> Self {
        let seal = |context: &str, plaintext: String| {
            let encrypt = ["encrypt", "--key", "k", "--context", context, "--armor"];
            let armored = ok(&cluster.client(&encrypt, plaintext.as_bytes()));
            let digits: String = armored.lines().filter(|line| !line.starts_with('-')).collect();
            Secret { plaintext, binary: BASE64_STANDARD.decode(digits).unwrap(), armored }
        };
        let own = ["monday".into(), "tuesday".into(), "week".repeat(16_384)];
        Self { own: own.map(|text| seal("t=a", text)), foreign: seal("t=b", "foreign".into()) }
    }

    /// Returns a random piece. One that `is_sound` is valid input by itself.
    fn piece(&self, rng: &mut StdRng, verb: &str, is_batch: bool, is_sound: bool) -> Piece {
        let is_foreign = !is_sound && rng.random_ratio(1, 4);
        let secret = if is_foreign { &self.foreign } else { self.own.choose(rng).unwrap() };
        let (plaintext, sealed) = (secret.plaintext.clone(), base64(&secret.binary));
        let mut plaintexts = vec![plaintext.clone()];
        let line = |value: serde_json::Value| format!("{value}\n").into_bytes();
        let (field, value) = match verb {
            "encrypt" => ("plaintext", base64(&plaintext)),
            _ => ("ciphertext", sealed.clone()),
        };
        let form = rng.random_range(0..if is_sound { 2 } else { 7 });
        let mut bytes = match (is_batch, form) {
            (false, 0 | 5) => secret.binary.clone(),
            (false, 1 | 3 | 6) => secret.armored.clone().into_bytes(),
            (true, 1) if verb != "encrypt" => {
                line(json!({ "wrapped": sealed, "plaintext": base64(&plaintext) }))
            }
            (true, 0 | 1 | 6) => line(json!({ "id": 1, field: value })),
            (_, 2) => {
                plaintexts = vec![NOTE.into()];
                format!("{NOTE}\n").into_bytes()
            }
            (true, 3) => {
                plaintexts.push(NOTE.into());
                line(json!({ field: value, "note": NOTE }))
            }
            (_, 4) => {
                plaintexts.push(NOTE.into());
                line(json!({ "wrapped": sealed, "plaintext": base64(NOTE) }))
            }
            _ => format!("{0} {0}\n", json!({ field: value })).into_bytes(),
        };
        if form == 6 {
            // Damage: a run of bytes is missing. Nothing in the rest need be readable.
            let start = rng.random_range(0..bytes.len() - 8);
            bytes.drain(start..start + rng.random_range(1..8));
            plaintexts.clear();
        }
        Piece { bytes, plaintexts, is_convertible: form < 2 && (!is_foreign || verb == "encrypt") }
    }
}

fn base64(bytes: impl AsRef<[u8]>) -> String {
    BASE64_STANDARD.encode(bytes)
}

const CASES: u64 = 120;
const NOTE: &str = "a note that exists only here";
/// The ways to name the file `f` as input and output. The last is a filter for JSON Lines.
const WAYS: [&str; 8] = [
    "RUN f --out f",
    "RUN --in ./f --out \"$PWD/f\"",
    "ln -s f link && RUN f --out link",
    "ln f link && RUN link --out f",
    "RUN --out f < f",
    "RUN /dev/stdin --out f < f",
    "cat f | RUN --out f",
    "sed 's/\":/\": /' f | RUN --out f",
];

/// Any other command that fails, or whose output could not restore its input, leaves that input.
pub(super) fn failed_commands_leave_their_input(cluster: &Cluster) {
    ok(&cluster.operator(&["key", "create", "d", "--purpose", "derive", "--client", "client"]));
    let folder = Folder::new(cluster);
    let key = super::OPENSSL_KEY;
    let lines = |field: &str| format!("{{\"{field}\":\"YQ==\"}}\n{{\"{field}\":\"?\"}}\n");
    let (inputs, messages) = (lines("input"), lines("message"));
    let card = ok(&folder.run("q client keygen --dir new --name new >/dev/null; cat new/*.card"));
    let import = "op key import i --purpose sign --client client --yes --order-out f --from";
    let wrapped = ok(&folder.run("q datakey --key demo --context a=b --count 2 --wrapped-only"));
    let one_fails = wrapped.clone() + &ok(&folder.run("q datakey --key demo --wrapped-only"));
    let relay = "q decrypt --jsonl f | q encrypt --key demo --jsonl --out f";
    for (content, script, says) in [
        (&one_fails[..], relay, "is unchanged"),
        (&wrapped, "sed s/wrapped/w/ f | q reencrypt --key demo --jsonl --out f", "is unchanged"),
        (&wrapped, "false | q reencrypt --key demo --jsonl --out f", "is unchanged"),
        ("text", "q decrypt f | q encrypt --key demo --out f", "is unchanged"),
        (&inputs, "q derive --key d --key-version 1 --jsonl f --out f", "is unchanged"),
        (&inputs, "cat f | q derive --key d --key-version 1 --jsonl --out f", "is unchanged"),
        (&messages, "q sign --key openssl --jsonl f --out f", "is unchanged"),
        (&"long".repeat(20_000), "q derive --key d --key-version 1 f --out f", "at most"),
        ("text", "q sign --key openssl --out f < f", "is an input"),
        ("text", "cat f | q sign --key openssl --out f", "is an input"),
        ("text", "cat f | q sign --key openssl --format ssh --out f", "is an input"),
        ("text", "q encrypt --key demo < f >> f", "input and the output"),
        ("text", "q encrypt --key demo f --out /dev/fd/3 3>> f", "input and the output"),
        ("one\ntwo\n", "(read -r first; q encrypt --key demo --out f) < f", "is an input"),
        ("text", "q datakey --key missing --out f", "missing"),
        ("text", "QUORATE_PASSPHRASE_FILE=f q datakey --key demo --out f", "is an input"),
        (key, &format!("{import} f"), "is an input"),
        (key, &format!("cat f | {import} /dev/stdin"), "is an input"),
        (&card, "op client add f --order-out ./f", "is an input"),
    ] {
        fs::write(folder.at("f"), content).unwrap();
        let out = folder.run(script);
        assert!(!out.status.success() && stderr(&out).contains(says), "{script}: {}", stderr(&out));
        assert!(fs::read_to_string(folder.at("f")).unwrap() == content, "{script}");
    }
    ok(&folder.run("q encrypt --key demo --out f < /dev/null"));
    let identity = folder.run("q datakey --key demo --out \"$CLIENT/identity.key\"");
    assert!(stderr(&identity).contains("is an input"), "{}", stderr(&identity));

    // An order is signed inside its mail.
    ok(&folder.run("op key disable d --order-out o; [ $? = 9 ] && (echo Hi; cat o; echo Bob) > f"));
    let signed =
        ok(&folder
            .run("op order sign f --yes >/dev/null; [ $? = 9 ] && op order show f >&2; cat f"));
    assert!(signed.starts_with("Hi\n-----BEGIN") && signed.ends_with("-----\nBob\n"), "{signed}");
}
