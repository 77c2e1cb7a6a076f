//! The traffic of other processes: a gateway, the CLI, and the Python package.

use super::{Caller, Kind, Outcome, Subject, TEXT};
use crate::installation::compose;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use quorate_tests::{Cluster, binary, eventually, ok, repository, stderr};
use serde_json::{Value, json};
use std::{
    error::Error,
    io::{BufRead, BufReader, Read, Write},
    os::unix::{fs::symlink, net::UnixStream},
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::Duration,
};

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // It has ended already if it failed to start.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

struct Gateway {
    socket: PathBuf,
    _process: Process,
}

pub(super) fn gateway(cluster: &Cluster) -> Caller<'static> {
    let socket = cluster.home("api.sock");
    let mut command = Command::new(binary("quorate-gateway"));
    command.args(["api", "--home"]).arg(cluster.home("client")).arg("--socket").arg(&socket);
    let gateway = Gateway { socket, _process: Process(command.spawn().unwrap()) };
    eventually("the gateway listens", || UnixStream::connect(&gateway.socket).is_ok());
    Box::new(move |subject, turn| gateway.call(subject, turn))
}

impl Gateway {
    fn call(&self, &Subject { name: key, kind, .. }: &Subject, turn: usize) -> Outcome {
        let text = STANDARD.encode(TEXT);
        let plain = json!({ "key": key, "plaintext": text });
        match kind {
            Kind::Wrap if turn.is_multiple_of(3) => {
                let made = self.post("wrap", &plain)?;
                let body =
                    json!({ "key": key, "wrapped": made["wrapped"], "version": made["version"] });
                assert_eq!(self.post("unwrap", &body)?["plaintext"], text);
            }
            Kind::Decrypt | Kind::Wrap => {
                let (made, expected) = if turn.is_multiple_of(2) {
                    (self.post("encrypt", &plain)?, json!(text))
                } else {
                    let made = self.post("generate-data-key", &json!({ "key": key }))?;
                    (made.clone(), made["plaintext"].clone())
                };
                let body = json!({ "ciphertext": made["ciphertext"] });
                assert_eq!(self.post("decrypt", &body)?["plaintext"], expected);
            }
            Kind::Derive => {
                let made =
                    self.post("derive", &json!({ "key": key, "input": text, "newest": true }))?;
                let body = json!({ "key": key, "input": text, "version": made["version"] });
                assert_eq!(self.post("derive", &body)?["secret"], made["secret"]);
            }
            Kind::Oaep => {
                let made = self.post("encrypt-oaep", &plain)?;
                let (sealed, version) = (&made["ciphertext"], &made["version"]);
                let body = json!({ "key": key, "ciphertext": sealed, "version": version });
                assert_eq!(self.post("decrypt-oaep", &body)?["plaintext"], text);
            }
            Kind::Ed25519 | Kind::Ecdsa | Kind::Rsa => {
                let mut body = json!({ "key": key, "message": text });
                let made = self.post("sign-message", &body)?;
                body["signature"] = made["signature"].clone();
                body["version"] = made["version"].clone();
                self.post("verify-message", &body)?;
            }
        }
        Ok(())
    }

    fn post(&self, call: &str, body: &Value) -> Result<Value, Box<dyn Error>> {
        let (body, mut response) = (body.to_string(), String::new());
        let request = format!(
            "POST /v1/{call} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = UnixStream::connect(&self.socket)?;
        stream.write_all(request.as_bytes())?;
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").ok_or("the response has no body")?;
        if !head.starts_with("HTTP/1.1 200") {
            return Err(format!("{call}: {body}").into());
        }
        Ok(serde_json::from_str(body)?)
    }
}

/// Each command starts from the home's pins. Tokens and minisign's files name the version that signs.
pub(super) fn cli(cluster: &Cluster) -> Caller<'_> {
    let (runtime, verifier) = super::sdk::open(cluster);
    let run = |line: String, input: &[u8]| -> Result<Vec<u8>, Box<dyn Error>> {
        let output = cluster.client(&line.split(' ').collect::<Vec<_>>(), input);
        if output.status.success() { Ok(output.stdout) } else { Err(stderr(&output).into()) }
    };
    Box::new(move |&Subject { name, kind, .. }, turn| {
        let sign = |command: &str, input: &[u8]| -> Result<_, Box<dyn Error>> {
            let printed = run(format!("--output json {command} --key {name}"), input)?;
            let signed: Value = serde_json::from_slice(&printed)?;
            let version = serde_json::from_value::<u32>(signed["version"].clone())?;
            let version = quorate_client::KeyVersion::new(version).ok_or("version 0")?;
            Ok((runtime.block_on(verifier.key_version(name, version))?, signed))
        };
        match kind {
            Kind::Decrypt | Kind::Wrap => {
                let sealed = run(format!("encrypt --key {name}"), TEXT)?;
                assert_eq!(run("decrypt".into(), &sealed)?, TEXT);
            }
            Kind::Ed25519 if turn % 2 == 0 => {
                let (key, signed) = sign("sign --format minisign", TEXT)?;
                key.verify_minisign(TEXT, signed["file"].as_str().ok_or("no file")?)?;
            }
            Kind::Ed25519 | Kind::Ecdsa | Kind::Rsa => {
                let (key, signed) = sign("jwt", b"{}")?;
                key.verify_jws(signed["token"].as_str().ok_or("no token")?)?;
            }
            // These commands add nothing to the SDK's calls.
            Kind::Derive | Kind::Oaep => {}
        }
        // A process costs more than a call.
        std::thread::sleep(Duration::from_millis(100));
        Ok(())
    })
}

/// Starts `clients/python/tests/traffic.py` on one engine.
pub(super) fn python(cluster: &Cluster, engine: &str) -> Option<Caller<'static>> {
    let (mut command, sources) = (compose::python()?, repository().join("clients/python"));
    // The package's sources beside the engine's library are what its wheel contains.
    let package = cluster.home(engine).join("quorate");
    std::fs::create_dir_all(&package).unwrap();
    for entry in std::fs::read_dir(sources.join("src/quorate")).unwrap().flatten() {
        symlink(entry.path(), package.join(entry.file_name())).unwrap();
    }
    let mut find = Command::new(repository().join("tools/library.sh"));
    let library =
        ok(&find.arg(binary("quorate").parent().unwrap()).arg("python").output().unwrap());
    symlink(library.trim_end(), package.join("_native.abi3.so")).unwrap();
    command.arg(sources.join("tests/traffic.py")).arg(cluster.home("client"));
    command.env("PYTHONPATH", cluster.home(engine)).env("QUORATE_ENGINE", engine);
    let mut process =
        Process(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(process.0.stdout.take().unwrap()).lines();
    Some(Box::new(move |Subject { name, kind, .. }, turn| {
        writeln!(process.0.stdin.as_ref().unwrap(), "{kind:?} {name} {turn}")?;
        let line = lines.next().ok_or("Python has ended")??;
        if line == "ok" { Ok(()) } else { Err(line.into()) }
    }))
}
