//! RSA keys in tokens, certificates and SSH, with real processes, checked by OpenSSL and OpenSSH.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::operations::ecdsa::{fails, is_installed, patient_client, run};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use quorate_client::{Client, VerifyingKey, ecdsa::digest};
use quorate_tests::{Cluster, binary};
use serde_json::Value;
use std::{
    fs,
    io::{Read, Write},
    os::unix::net::UnixStream,
    process::{Child, Command},
    time::{Duration, Instant},
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn other_programs_accept_rsa_tokens_certificates_and_ssh() {
    if !is_installed("openssl") {
        return;
    }
    let cluster = Cluster::of(3).threshold(2).start();
    run(
        &cluster,
        "umask 077; openssl genrsa -out rsa.key 2048
        openssl pkey -in rsa.key -pubout -out rsa.pem
        operator key import rsa --client client --from rsa.key --purpose sign
        operator key grant rsa --client client --operations sign
        echo release > file",
    );
    let client = patient_client(&cluster);
    public_key_is_never_the_carriers(&cluster, &client).await;
    for algorithm in ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"] {
        token_verifies(&cluster, &client, algorithm).await;
    }
    fails(&cluster, r#"echo '{"exp":1}' | client jwt --key rsa --alg EdDSA"#, 1, "must be RS256");
    new_root_issues(&cluster);
    for signature in ["-sha1", "-sha512", "-sha256 -sigopt rsa_padding_mode:pss"] {
        old_root_issues(&cluster, signature);
    }
    revocations_reach_openssl(&cluster);
    if is_installed("ssh-keygen") {
        ssh_files_verify_both_ways(&cluster, &client).await;
        agent_signs_with_sha2_alone(&cluster, &client).await;
    }
}

async fn public_key_is_never_the_carriers(cluster: &Cluster, client: &Client) {
    run(
        cluster,
        "client key show rsa --pem | cmp - rsa.pem
        openssl rsa -in rsa.key -RSAPublicKey_out -outform DER -out pkcs1.der
        client key show rsa --raw | cmp - pkcs1.der
        openssl pkey -in rsa.key -pubout -outform DER -out spki.der",
    );
    let key = client.key("rsa").await.unwrap();
    let theirs = VerifyingKey::from_spki_der(&fs::read(cluster.home("spki.der")).unwrap()).unwrap();
    assert_eq!(key.verifying_key().unwrap(), theirs);
    assert_eq!(key.scheme().to_string(), "rsa-2048");

    let set: Value = serde_json::from_str(&run(cluster, "client key show rsa --jwks")).unwrap();
    // The modulus follows two headers of four bytes, and a zero.
    let n = URL_SAFE_NO_PAD.encode(&fs::read(cluster.home("pkcs1.der")).unwrap()[9..265]);
    let members = format!(r#"{{"e":"AQAB","kty":"RSA","n":"{n}"}}"#);
    let kid = URL_SAFE_NO_PAD.encode(digest(members.as_bytes()));
    let expected = serde_json::json!({
        "alg": "RS256", "e": "AQAB", "kid": kid, "kty": "RSA", "n": n, "use": "sig",
    });
    assert_eq!(set["keys"][0], expected);

    fails(cluster, "client key show rsa --minisign", 1, "its suite is rsa-2048");
    let refusal = client.sign_minisign("rsa", "comment", &b"file"[..]).await.unwrap_err();
    assert!(refusal.to_string().contains("minisign has no keys of suite rsa-2048"), "{refusal}");
    assert!(client.minisign_id(&key).await.is_err());
}

async fn token_verifies(cluster: &Cluster, client: &Client, algorithm: &str) {
    let line = format!(r#"echo '{{"exp":1}}' | client jwt --key rsa --alg {algorithm}"#);
    let token = run(cluster, &line);
    let (text, signature) = token.trim().rsplit_once('.').unwrap();
    fs::write(cluster.home("text"), text).unwrap();
    fs::write(cluster.home("sig"), URL_SAFE_NO_PAD.decode(signature).unwrap()).unwrap();
    let (family, bits) = algorithm.split_at(2);
    let pss = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest";
    let padding = if family == "PS" { pss } else { "" };
    run(cluster, &format!("openssl dgst -sha{bits} {padding} -verify rsa.pem -signature sig text"));
    let key = client.key("rsa").await.unwrap();
    assert_eq!(key.verify_jws(token.trim()).unwrap(), br#"{"exp":1}"#);
    let (header, _) = text.split_once('.').unwrap();
    assert!(key.verify_jws(&format!("{header}.e30.{signature}")).is_err());
    fs::write(cluster.home("token"), token).unwrap();
    is_logged(cluster, "token");
}

/// Checks that the logs name the client that had the document in this file signed.
#[track_caller]
fn is_logged(cluster: &Cluster, file: &str) {
    let report = run(cluster, &format!("operator --output json audit find {file}"));
    let report: Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["items"][0]["uses"][0]["client_name"], "client", "{report}");
}

fn new_root_issues(cluster: &Cluster) {
    run(
        cluster,
        "client csr --key rsa --name www.example.org --out own.csr
        openssl req -in own.csr -noout -verify 2>&1 | grep 'verify OK'
        openssl req -in own.csr -noout -pubkey | cmp - rsa.pem
        client ca root --key rsa --subject CN=New --out new.pem
        openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout app.key \\
            -subj /CN=app -out app.csr
        client ca issue app.csr --key rsa --issuer new.pem --name app.example.org --out app.pem
        openssl verify -x509_strict -check_ss_sig -CAfile new.pem app.pem",
    );
    is_logged(cluster, "app.pem");
}

/// The root was signed by OpenSSL with these options, before its key was imported.
fn old_root_issues(cluster: &Cluster, signature: &str) {
    let script = format!(
        "rm -f renewed.pem
        openssl req -x509 -new -key rsa.key {signature} -subj /O=Example/CN=Old -days 400 \\
            -addext keyUsage=critical,keyCertSign,cRLSign -out old.pem
        openssl x509 -req -in app.csr -CA old.pem -CAkey rsa.key -set_serial 7 -out earlier.pem
        client ca issue app.csr --key rsa --issuer old.pem --name app.example.org --out app.pem
        openssl verify -CAfile old.pem app.pem
        client ca root --key rsa --renew old.pem --out renewed.pem
        openssl verify -check_ss_sig -CAfile renewed.pem app.pem earlier.pem"
    );
    run(cluster, &script);
}

fn revocations_reach_openssl(cluster: &Cluster) {
    let verify = "openssl verify -crl_check -CAfile old.pem -CRLfile old.crl";
    let script = format!(
        "client ca crl --key rsa --issuer old.pem --first --out old.crl
        {verify} app.pem
        client ca revoke app.pem --key rsa
        client ca crl --key rsa --issuer old.pem --out old.crl
        {verify} earlier.pem
        {verify} app.pem 2>&1 | grep 'certificate revoked'"
    );
    run(cluster, &script);
}

const SSH_VERIFY: &str = "ssh-keygen -Y verify -f signers -I me -n file -s file.sig < file";

async fn ssh_files_verify_both_ways(cluster: &Cluster, client: &Client) {
    let script = format!(
        r#"client key show rsa --ssh > quorum.pub
        test "$(cut -d' ' -f1,2 quorum.pub)" = "$(ssh-keygen -y -f rsa.key | cut -d' ' -f1,2)"
        echo "me $(cat quorum.pub)" > signers
        client sign --key rsa --format ssh --namespace file file --out file.sig
        {SSH_VERIFY}
        ssh-keygen -y -f rsa.key > rsa.key.pub
        ssh-keygen -Y sign -f rsa.key -n file < file > theirs.sig
        client verify --key rsa --namespace file --signature theirs.sig file"#
    );
    run(cluster, &script);
    is_logged(cluster, "file");
    let signature = client.sign_ssh("rsa", "file", &b"release\n"[..]).await.unwrap();
    fs::write(cluster.home("file.sig"), &signature).unwrap();
    run(cluster, SSH_VERIFY);
    let key = client.key("rsa").await.unwrap();
    key.verify_ssh("file", &b"release\n"[..], &signature).unwrap();
    assert!(key.verify_ssh("file", &b"another\n"[..], &signature).is_err());
}

struct Agent(Child);

impl Drop for Agent {
    fn drop(&mut self) {
        // It has ended already if it failed to start.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

async fn agent_signs_with_sha2_alone(cluster: &Cluster, client: &Client) {
    let socket = cluster.home("agent.sock");
    let mut command = Command::new(binary("quorate-gateway"));
    command.args(["ssh-agent", "--home"]).arg(cluster.home("client")).arg("--socket").arg(&socket);
    let _agent = Agent(command.spawn().unwrap());
    let begun = Instant::now();
    let mut stream = loop {
        match UnixStream::connect(&socket) {
            Ok(stream) => break stream,
            Err(error) => assert!(begun.elapsed() < Duration::from_secs(60), "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    let blob = client.key("rsa").await.unwrap().verifying_key().unwrap().to_ssh_blob().unwrap();
    // Without a flag, the caller asks for SHA-1. The agent's answer 5 is a failure, 14 a signature.
    assert_eq!(ask_to_sign(&mut stream, &blob, 4)[0], 14);
    assert_eq!(ask_to_sign(&mut stream, &blob, 0), [5]);
    let script = format!(
        r#"export SSH_AUTH_SOCK="$PWD/agent.sock"
        ssh-add -L | cmp - quorum.pub
        ssh-keygen -Y sign -f quorum.pub -n file < file > file.sig
        {SSH_VERIFY}
        ssh-keygen -q -t ed25519 -N '' -f user"#
    );
    run(cluster, &script);
    for algorithm in ["rsa-sha2-256", "rsa-sha2-512"] {
        // ssh-keygen verifies a certificate's signature when it reads one.
        let script = format!(
            r#"export SSH_AUTH_SOCK="$PWD/agent.sock"
            ssh-keygen -U -s quorum.pub -t {algorithm} -I laptop -n alice user.pub
            ssh-keygen -L -f user-cert.pub | grep 'using {algorithm}'"#
        );
        run(cluster, &script);
        is_logged(cluster, "user-cert.pub");
    }
}

fn ask_to_sign(agent: &mut UnixStream, key: &[u8], flags: u32) -> Vec<u8> {
    let string =
        |bytes: &[u8]| [&u32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat();
    let request = [vec![13], string(key), string(b"data"), flags.to_be_bytes().into()].concat();
    agent.write_all(&string(&request)).unwrap();
    let mut length = [0; 4];
    agent.read_exact(&mut length).unwrap();
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    agent.read_exact(&mut answer).unwrap();
    answer
}
