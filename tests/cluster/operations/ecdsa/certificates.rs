//! A certificate authority whose key three of five nodes use.

use super::{fails, is_installed, patient_client, run};
use quorate_tests::Cluster;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn openssl_and_webpki_accept_a_quorums_chain() {
    if !is_installed("openssl") {
        return;
    }
    let cluster = Cluster::of(5).threshold(3).start();
    run(&cluster, "operator key create root --suite ecdsa-p256 --client client");
    run(&cluster, "operator key create issuing --purpose sign --client client");
    // Three signers may need longer to pair up on a busy machine than a command waits.
    let client = patient_client(&cluster);
    client.prepare_signing(&client.key("root").await.unwrap(), 1).await.unwrap();
    run(&cluster, "client ca root --key root --subject C=CH,CN=Root --out root.pem");
    request_adds_nothing_but_its_key(&cluster);
    intermediate_is_bound_by_its_certificate(&cluster);
    run(
        &cluster,
        "client csr --key root --name a.example | openssl req -noout -verify 2>&1 | grep OK",
    );
}

fn request_adds_nothing_but_its_key(cluster: &Cluster) {
    let text = run(
        cluster,
        "openssl req -new -newkey rsa:2048 -nodes -keyout www.key -out www.csr -subj /CN=bank.example \
            -addext basicConstraints=critical,CA:TRUE -addext subjectAltName=DNS:bank.example
        client ca issue www.csr --key root --issuer root.pem --name www.example.org --name ::1 > www.pem
        openssl verify -x509_strict -check_ss_sig -auth_level 2 -purpose sslserver \
            -verify_hostname www.example.org -CAfile root.pem www.pem
        openssl x509 -in www.pem -noout -text",
    );
    assert!(text.contains("CA:FALSE") && !text.contains("bank"), "{text}");
    assert!(text.contains("ecdsa-with-SHA256"), "{text}");
    assert_eq!(verify(cluster, &[], "www.example.org"), Ok(()));
    assert_eq!(verify(cluster, &[], "::1"), Ok(()));
    assert!(verify(cluster, &[], "bank.example").is_err());
    run(
        cluster,
        "openssl req -new -newkey rsa:1024 -nodes -keyout weak.key -out weak.csr -subj /CN=a",
    );
    for (options, reason) in [
        ("weak.csr --key root --issuer root.pem", "below 2,048 bits"),
        ("www.csr --key root --issuer www.pem", "no authority's"),
        ("www.csr --key issuing --issuer root.pem", "another public key"),
    ] {
        fails(cluster, &format!("client ca issue --name a.example {options}"), 1, reason);
    }
}

fn intermediate_is_bound_by_its_certificate(cluster: &Cluster) {
    run(
        cluster,
        "client csr --key issuing --usage authority --subject CN=Issuing --out issuing.csr
        client ca issue issuing.csr --key root --issuer root.pem --usage authority \
            --subject CN=Issuing --permit example.org --out issuing.pem",
    );
    let issue = "client ca issue www.csr --key issuing --issuer issuing.pem --out www.pem";
    run(cluster, &format!("{issue} --name '*.example.org'"));
    run(cluster, "openssl verify -x509_strict -CAfile root.pem -untrusted issuing.pem www.pem");
    assert_eq!(verify(cluster, &["issuing.pem"], "a.example.org"), Ok(()));
    fails(cluster, &format!("{issue} --name bank.example"), 1, "do not permit bank.example");
    run(
        cluster,
        "cat root.pem issuing.pem > chain.pem
        client ca issue www.csr --key issuing --issuer chain.pem --name a.example.org --out www.pem
        openssl verify -x509_strict -CAfile root.pem -untrusted issuing.pem www.pem",
    );
    // The key's user can avoid that check, but not the verifier's.
    run(
        cluster,
        "client ca root --key issuing --subject CN=Issuing --out free.pem
        client ca issue www.csr --key issuing --issuer free.pem --name bank.example --out www.pem",
    );
    let outside = verify(cluster, &["issuing.pem"], "bank.example");
    assert_eq!(outside, Err(webpki::Error::NameConstraintViolation));
    fails(cluster, &format!("{issue} --usage authority --subject CN=a --days 1"), 1, "path length");
    run(cluster, "operator key disable issuing");
    fails(cluster, &format!("{issue} --name a.example.org"), 3, "disabled");
}

/// Verifies `www.pem` as a TLS client does.
fn verify(cluster: &Cluster, intermediates: &[&str], host: &str) -> Result<(), webpki::Error> {
    let files = ["www.pem", "root.pem"].iter().chain(intermediates);
    let chain: Vec<_> =
        files.map(|file| CertificateDer::from_pem_file(cluster.home(file)).unwrap()).collect();
    let leaf = webpki::EndEntityCert::try_from(&chain[0])?;
    let roots = [webpki::anchor_from_trusted_cert(&chain[1])?];
    let algorithms = webpki::ALL_VERIFICATION_ALGS;
    let usage = webpki::KeyUsage::server_auth();
    leaf.verify_for_usage(algorithms, &roots, &chain[2..], UnixTime::now(), usage, None, None)?;
    leaf.verify_is_valid_for_subject_name(&ServerName::try_from(host).unwrap())
}
