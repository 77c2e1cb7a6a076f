//! Lines of `--jsonl` that have their own key and context, through the real programs.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::operations::ecdsa::run;
use quorate_tests::{Cluster, stderr};
use serde_json::{Value, json};

/// Runs a client's command on lines, and expects an exit code.
#[track_caller]
fn convert(cluster: &Cluster, words: &str, lines: &[Value], code: i32) -> Vec<Value> {
    let input: String = lines.iter().map(|line| format!("{line}\n")).collect();
    let out = cluster.client(&Vec::from_iter(words.split(' ')), input.as_bytes());
    assert_eq!(out.status.code(), Some(code), "{words}: {}", stderr(&out));
    let text = String::from_utf8(out.stdout).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn column(lines: &[Value], name: &str) -> Vec<Value> {
    lines.iter().map(|line| line[name].clone()).collect()
}

#[test]
#[ignore = "ci"]
fn lines_have_their_own_keys_contexts_and_errors() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    run(
        &cluster,
        "operator key create north --purpose wrap --client client
         operator key create inbox --purpose decrypt --client client
         operator key create ids --purpose derive --client client",
    );
    cluster.kill(1);
    let plain = [
        json!({"id": 1, "plaintext": "YQ==", "key": "north", "context": {"row": "1"}}),
        json!({"id": 2, "plaintext": "Yg==", "key": "inbox", "context": {"row": "2"}}),
        json!({"id": 3, "plaintext": "Yw==", "key": "north"}),
    ];
    let sealed = convert(&cluster, "encrypt --jsonl --context table=users", &plain, 0);
    let open = "decrypt --jsonl --context table=users";
    let opened = convert(&cluster, open, &sealed, 0);
    for name in ["id", "plaintext", "context"] {
        assert_eq!(column(&opened, name), column(&plain, name));
    }

    // A line's context is bound, and its failure is its own.
    let mut swapped = sealed.clone();
    swapped[0]["context"]["row"] = json!("2");
    let opened = convert(&cluster, open, &swapped, 5);
    assert_eq!(column(&opened, "plaintext"), [Value::Null, json!("Yg=="), json!("Yw==")]);
    for (line, cause) in [
        (json!({"plaintext": "YQ=="}), "name the key"),
        (json!({"plaintext": "YQ==", "key": "north", "context": {"row": 1}}), "object of strings"),
        (json!({"plaintext": "YQ==", "key": "north", "context": {"t": "b"}}), "different values"),
    ] {
        let made = convert(&cluster, "encrypt --jsonl --context t=a", &[line, plain[0].clone()], 2);
        assert!(made[0]["error"].as_str().unwrap().contains(cause), "{}", made[0]);
        assert!(made[1]["ciphertext"].is_string());
    }

    let mut moving = sealed.clone();
    moving[0]["to_context"] = json!({"row": "9"});
    moving[1]["key"] = json!("north");
    let moved =
        convert(&cluster, "reencrypt --jsonl --key inbox --context table=users", &moving, 0);
    assert_eq!(column(&moved, "context"), [json!({"row": "9"}), json!({"row": "2"}), Value::Null]);
    let opened = convert(&cluster, open, &moved, 0);
    assert_eq!(column(&opened, "plaintext"), column(&plain, "plaintext"));

    let kept = convert(&cluster, "reencrypt --jsonl --context table=users", &sealed, 0);
    let opened = convert(&cluster, &format!("{open} --key north"), &kept, 5);
    assert_eq!(column(&opened, "plaintext"), [json!("YQ=="), Value::Null, json!("Yw==")]);

    let wanted = [json!({"context": {"row": "1"}}), json!({"key": "inbox"})];
    let made = convert(&cluster, "datakey --jsonl --key north", &wanted, 0);
    let opened = convert(&cluster, "decrypt --jsonl", &made, 0);
    assert_eq!(column(&opened, "plaintext"), column(&made, "plaintext"));

    let inputs =
        ["1", "2"].map(|row| json!({"input": "YQ==", "key": "ids", "context": {"r": row}}));
    let derived = convert(&cluster, "derive --jsonl --key-version 1", &inputs, 0);
    let alone = [json!({"input": "YQ=="}), json!({"input": "YQ==", "key_version": 1})];
    let unversioned = convert(&cluster, "derive --jsonl --key ids --context r=2", &alone, 2);
    assert_eq!(column(&unversioned, "secret"), [Value::Null, derived[1]["secret"].clone()]);
    let alone =
        convert(&cluster, "derive --jsonl --key ids --key-version 1 --context r=2", &alone, 0);
    assert_eq!(derived[1]["secret"], alone[0]["secret"]);

    for line in [&derived[1], &alone[0]] {
        assert_eq!((&line["key"], &line["key_version"]), (&json!("ids"), &json!(1)));
    }

    // An outage leaves an earlier result alone.
    cluster.kill(2);
    let folder = tempfile::tempdir().unwrap();
    let [from, out] = ["in", "out"].map(|name| folder.path().join(name));
    std::fs::write(&from, format!("{}\n", sealed[0])).unwrap();
    std::fs::write(&out, "earlier").unwrap();
    convert(&cluster, &format!("{open} {} --out {}", from.display(), out.display()), &[], 4);
    assert_eq!(std::fs::read_to_string(out).unwrap(), "earlier");
}
