//! A witness outside the cluster, which follows C2SP tlog-witness.

use super::{forger, start, verify};
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_audit::{LogCheckpoint, Note, TreeHead, VerifierKey, verify_consistency};
use quorate_crypto::IdentityKey;
use quorate_tests::{Cluster, eventually};
use quorate_witness::NodeLog;
use std::{
    collections::HashMap,
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
};

#[test]
#[ignore = "ci"]
fn outside_witness_notices_when_all_nodes_rewind() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    let logs = NodeLog::all(&forger::rosters(&cluster));
    // The witness was not told of node 3.
    let witness =
        Arc::new(Witness { logs: vec![logs[0].key(), logs[1].key()], heads: Mutex::default() });
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/prefix/", listener.local_addr().unwrap());
    let list = |seed| {
        format!("[[witness]]\nkey = '{}'\nurl = '{url}'\ninterval_seconds = 1\n", public(seed))
    };
    let server = Arc::clone(&witness);
    std::thread::spawn(move || listener.incoming().flatten().for_each(|s| drop(server.serve(&s))));

    cluster.stop_coordinator();
    let images = [1, 2, 3].map(|node| {
        cluster.stop(node);
        let image = forger::snapshot(&cluster, node);
        start(&mut cluster, node);
        image
    });
    std::fs::write(cluster.home("coordinator/witnesses.toml"), list(SEED)).unwrap();
    cluster.start_coordinator();
    cluster.wait_until_serving();
    eventually("the witness has two heads", || witness.heads.lock().unwrap().len() == 2);
    cluster.key("demo");

    std::fs::write(cluster.home("operator-1/witnesses.toml"), list(SEED + 1)).unwrap();
    verify(&cluster, &[])
        .finds(6, &["1 outside-witness", "2 outside-witness", "3 outside-witness"]);
    std::fs::write(cluster.home("operator-1/witnesses.toml"), list(SEED)).unwrap();
    let audit = verify(&cluster, &[]).finds(6, &["3 outside-witness"]);
    assert!(
        audit["logs"][0]["outside"][0]["checkpoint"].as_str().unwrap().contains("— witness.test ")
    );

    // Now nobody else remembers the longer logs. Node 2 fills its own up again.
    cluster.stop_coordinator();
    std::fs::remove_dir_all(cluster.home("operator-1/pins")).unwrap();
    for (node, image) in (1..).zip(&images) {
        cluster.stop(node);
        forger::restore(&cluster, node, image);
    }
    forger::append(&cluster, 2, &vec![forger::use_signed_by(&cluster, "client"); 30]);
    (1..=3).for_each(|node| start(&mut cluster, node));
    verify(&cluster, &["--direct"]).finds(6, &["1 disputed", "2 disputed", "3 outside-witness"]);
}

struct Witness {
    logs: Vec<VerifierKey>,
    heads: Mutex<HashMap<String, TreeHead>>,
}

impl Witness {
    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        let mut reader = BufReader::new(stream);
        let lines = reader.by_ref().lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let length = head.iter().find_map(|l| l.strip_prefix("content-length: ")?.parse().ok());
        let body = io::read_to_string(reader.take(length.unwrap_or(0)))?;
        let is_routed = head.first().is_some_and(|l| l == "POST /prefix/add-checkpoint HTTP/1.1");
        let response = is_routed.then(|| self.add_checkpoint(&body)).flatten();
        let (status, body) = response.unwrap_or((400, String::new()));
        write!(stream, "HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}", body.len())
    }

    fn add_checkpoint(&self, body: &str) -> Option<(u16, String)> {
        let (lines, note) = body.split_once("\n\n")?;
        let mut lines = lines.lines();
        let old: u64 = lines.next()?.strip_prefix("old ")?.parse().ok()?;
        let proof: Option<Vec<_>> =
            lines.map(|l| STANDARD.decode(l).ok()?.try_into().ok()).collect();
        let note = Note::parse(note).ok()?;
        let Some(checkpoint) =
            self.logs.iter().find_map(|key| LogCheckpoint::open(&note, key).ok())
        else {
            return Some((404, String::new()));
        };
        let mut heads = self.heads.lock().ok()?;
        let known = heads.entry(checkpoint.origin).or_insert_with(TreeHead::empty);
        if old != known.size {
            return Some((409, format!("{}\n", known.size)));
        }
        if verify_consistency(known, &checkpoint.head, &proof?).is_err() {
            return Some((422, String::new()));
        }
        *known = checkpoint.head;
        let time = forger::now().0 / 1000;
        let message = format!("cosignature/v1\ntime {time}\n{}", note.text());
        let signature = IdentityKey::from_seed(&[SEED; 32]).sign_note(&message)?;
        let line = public(SEED).signature([&time.to_be_bytes()[..], &signature.0].concat());
        Some((200, format!("{line}\n")))
    }
}

fn public(seed: u8) -> VerifierKey {
    let key = *IdentityKey::from_seed(&[seed; 32]).public().as_bytes();
    VerifierKey::new("witness.test", VerifierKey::COSIGNATURE, key).expect("a valid name")
}

const SEED: u8 = 7;
