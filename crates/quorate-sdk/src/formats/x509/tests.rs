mod encodings;

use super::*;
use quorate_types::Millis;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, Issuer, KeyPair, PublicKeyData};

const NOW: Millis = Millis(1_800_000_000_000);

fn profile(usage: Usage, subject: &str) -> Profile {
    Profile { subject: Some(subject.parse().unwrap()), ..Profile::new([usage]) }
}

fn certificate(profile: &Profile) -> Vec<u8> {
    let params = profile.self_signed_params(NOW).unwrap();
    params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
}

/// Returns the chain of a file's first certificate.
fn chain(file: &[u8]) -> authority::Chain {
    let authority = Authority::parse(file).unwrap();
    authority.chain(&authority.0[0].spki, profile::date(NOW).unwrap()).unwrap()
}

/// Returns the reason why the chain does not issue this profile, or an empty text.
fn refusal(chain: &authority::Chain, profile: &Profile) -> String {
    let issuer = chain.check(profile, NOW);
    issuer.err().map(|error| error.to_string()).unwrap_or_default()
}

/// Returns the chain of a root with fields that no profile can express.
fn foreign_root(change: impl FnOnce(&mut CertificateParams)) -> authority::Chain {
    let mut params = profile(Usage::Authority, "CN=Root").self_signed_params(NOW).unwrap();
    change(&mut params);
    chain(params.self_signed(&KeyPair::generate().unwrap()).unwrap().der())
}

/// Returns a root with one name constraint: permitted in list 0, or excluded in list 1.
fn constrained_root(list: u8, kind: u8, base: &str) -> authority::Chain {
    let subtree = element(0x30, &[&element(0x80 | kind, &[base.as_bytes()])]);
    let value = element(0x30, &[&element(0xa0 | list, &[&subtree])]);
    let extension = rcgen::CustomExtension::from_oid_content(&[2, 5, 29, 30], value);
    foreign_root(|root| root.custom_extensions.push(extension))
}

fn request(key: &KeyPair) -> Vec<u8> {
    let params = profile(Usage::Client, "CN=a").request_params().unwrap();
    params.serialize_request(key).unwrap().der().to_vec()
}

/// Returns a request as Java 11 writes it.
fn with_null_parameter(der: &[u8]) -> Vec<u8> {
    let envelope = read::Envelope::read(der, REQUEST).unwrap();
    signed(&envelope.body, &[&envelope.algorithm[..], &[5, 0]].concat(), &envelope.signature)
}

/// Encodes an element with any tag and content.
fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = der::Length::try_from(content.len()).unwrap();
    [vec![tag], der::Encode::to_der(&length).unwrap(), content].concat()
}

fn signed(body: &[u8], algorithm: &[u8], signature: &[u8]) -> Vec<u8> {
    element(0x30, &[body, &element(0x30, &[algorithm]), &element(3, &[&[0], signature])])
}

#[test]
fn requests_are_read_as_tools_write_them() {
    for algorithm in
        [&rcgen::PKCS_ED25519, &rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384]
    {
        let key = KeyPair::generate_for(algorithm).unwrap();
        let der = request(&key);
        let text = format!("Subject: a\n{}", pem("NEW CERTIFICATE REQUEST", &der));
        let bare: String = pem(REQUEST, &der).lines().filter(|line| !line.contains('-')).collect();
        for file in [
            with_null_parameter(&der),
            der,
            bare.into_bytes(),
            text.replace('\n', "\r\n").into_bytes(),
        ] {
            let read = Request::parse(&file).unwrap();
            assert_eq!(read.subject_public_key_info(), key.subject_public_key_info());
        }
    }
}

#[test]
fn changed_request_proves_no_key() {
    let der = request(&KeyPair::generate().unwrap());
    let body = read::Envelope::read(&der, REQUEST).unwrap().body;
    for at in 0..body.len() {
        let mut changed = der.clone();
        changed[at] ^= 1;
        assert!(Request::parse(&changed).is_err() && Request::parse(&der[..at]).is_err(), "{at}");
    }
    // The inner element claims a length of 2^64 - 1.
    assert!(Request::parse(&[&[0x30, 10, 0x30, 0x88], &[0xff; 8][..]].concat()).is_err());
    assert!(Request::parse(&vec![0; MAX_FILE + 1]).unwrap_err().to_string().contains("at most"));
}

#[test]
fn damaged_certificates_cause_no_panic() {
    let der = certificate(&Profile {
        days: 10_000,
        permitted_domains: vec!["example.org".into()],
        ..profile(Usage::Authority, "C=CH,CN=a")
    });
    Authority::parse(&der).unwrap();
    for at in 0..der.len() {
        assert!(Authority::parse(&der[..at]).is_err());
        for byte in [0, b'9', 0x80, 0x88, 0xff] {
            let mut changed = der.clone();
            changed[at] = byte;
            drop(Authority::parse(&changed));
        }
    }
}

#[test]
fn authority_issues_only_within_its_own_limits() {
    let root = profile(Usage::Authority, r"C=CH,O=Zürich\, Inc.,CN=Root");
    let authority = chain(&certificate(&root));
    let leaf = profile(Usage::Client, "CN=a");
    authority.check(&leaf, NOW).unwrap();
    assert_eq!(distinguished::to_text(authority.name()).parse().ok(), root.subject);
    assert!(Authority::parse(&certificate(&leaf)).unwrap_err().to_string().contains("CA:TRUE"));
    for (refused, rule) in [
        (Profile { days: 91, ..leaf }, "fewer days"),
        (profile(Usage::Authority, "CN=b"), "path length"),
        (profile(Usage::Client, "/C=CH/O=Zürich, Inc./CN=Root"), "another subject"),
    ] {
        let error = authority.check(&refused, NOW).unwrap_err();
        assert!(error.to_string().contains(rule), "{error}");
    }
}

#[test]
fn authority_keeps_to_its_name_constraints() {
    let mut root = profile(Usage::Authority, "CN=Root");
    root.permitted_domains = vec!["Example.org".into(), "b.example".into()];
    let authority = chain(&certificate(&root));
    for (name, is_permitted) in [
        ("example.org", true),
        ("*.a.EXAMPLE.org", true),
        ("a.b.example", true),
        ("a@bank.example", true),
        ("badexample.org", false),
        ("example.org.example", false),
        ("10.0.0.1", false),
        ("::1", false),
    ] {
        let leaf = Profile { names: vec![name.parse().unwrap()], ..Profile::new([Usage::Client]) };
        let issuer = authority.check(&leaf, NOW);
        assert_eq!(issuer.is_ok(), is_permitted, "{name}");
    }
}

#[test]
fn common_name_counts_as_a_missing_host() {
    let mut root = profile(Usage::Authority, "CN=Root");
    root.permitted_domains = vec!["example.org".into()];
    let authority = chain(&certificate(&root));
    for (subject, name, is_permitted) in [
        ("CN=Ann.Lee", "ann@example.org", false),
        ("CN=build_1.eu2", "ann@example.org", false),
        ("CN=Ann.Lee", "a.example.org", true),
        ("CN=A.Example.org", "ann@example.org", true),
        ("CN=Ann B. Lee", "ann@example.org", true),
        ("CN=ann", "ann@example.org", true),
    ] {
        let leaf =
            Profile { names: vec![name.parse().unwrap()], ..profile(Usage::Client, subject) };
        let issuer = authority.check(&leaf, NOW);
        assert_eq!(issuer.is_ok(), is_permitted, "{subject} with {name}");
    }
    let intermediate = Profile { days: 1, ..profile(Usage::Authority, "CN=Issuing.v2") };
    let authority = chain(&certificate(&Profile { path_length: 1, ..root }));
    assert!(authority.check(&intermediate, NOW).is_ok());
}

#[test]
fn authority_issues_only_its_own_usages() {
    let chain =
        foreign_root(|root| root.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
    let leaf = |usages: &[Usage]| Profile {
        names: vec!["a.example".parse().unwrap()],
        ..Profile::new(usages)
    };
    assert_eq!(refusal(&chain, &leaf(&[Usage::Server])), "");
    assert!(refusal(&chain, &leaf(&[Usage::Server, Usage::Client])).contains("usage client"));
    assert!(refusal(&chain, &leaf(&[Usage::CodeSigning])).contains("usage code-signing"));
}

#[test]
fn mail_addresses_and_uris_are_constrained() {
    for (kind, base, name, is_within) in [
        (1, "example.org", "bob@Example.org", true),
        (1, "example.org", "bob@other.net", false),
        (1, "example.org", "bob@a.example.org", false),
        (1, ".example.org", "bob@a.example.org", true),
        (1, ".example.org", "bob@example.org", false),
        (1, "bob@example.org", "bob@example.org", true),
        (1, "bob@example.org", "Bob@example.org", false),
        (6, "example.org", "spiffe://example.org:1/web", true),
        (6, "example.org", "spiffe://a.example.org/web", false),
        (6, ".example.org", "spiffe://a.example.org", true),
        (6, ".example.org", "spiffe://other.net/a.example.org", false),
    ] {
        let leaf = Profile { names: vec![name.parse().unwrap()], ..Profile::new([Usage::Client]) };
        let is_issued =
            [0, 1].map(|list| refusal(&constrained_root(list, kind, base), &leaf).is_empty());
        assert_eq!(is_issued, [is_within, !is_within], "{name} and {base}");
    }
    let leaf = Profile { names: vec!["urn:a:b".parse().unwrap()], ..Profile::new([Usage::Client]) };
    assert!(refusal(&constrained_root(1, 6, "example.org"), &leaf).contains("urn:a:b"));
}

#[test]
fn subjects_are_constrained() {
    // A name with the single attribute O=Example, in the tags of a permitted subtree.
    let value = b"\x30\x1a\xa0\x18\x30\x16\xa4\x14\x30\x12\x31\x10\x30\x0e\x06\x03\x55\x04\x0a\x13\x07Example";
    let extension = rcgen::CustomExtension::from_oid_content(&[2, 5, 29, 30], value.to_vec());
    let chain = foreign_root(|root| root.custom_extensions.push(extension));
    for (subject, is_permitted) in
        [("O=example,CN=a", true), ("O=Other,CN=a", false), ("CN=a,O=Example", false)]
    {
        assert_eq!(
            refusal(&chain, &profile(Usage::Client, subject)).is_empty(),
            is_permitted,
            "{subject}"
        );
    }
}

#[test]
fn whole_chain_binds_in_any_order() {
    let [root_key, key] = [(); 2].map(|()| KeyPair::generate().unwrap());
    let root = Profile {
        days: 30,
        path_length: 1,
        permitted_domains: vec!["example.org".into()],
        ..profile(Usage::Authority, "CN=Root")
    };
    let root = root.self_signed_params(NOW).unwrap();
    let issuing = Profile { path_length: 1, ..profile(Usage::Authority, "CN=Issuing") };
    let issuing = issuing.certificate_params(NOW).unwrap();
    // This namesake of the root has another key, so its early end does not count.
    let stranger = certificate(&Profile { days: 1, ..profile(Usage::Authority, "CN=Root") });
    let mut blocks = [
        pem(CERTIFICATE, &stranger),
        pem(CERTIFICATE, root.self_signed(&root_key).unwrap().der()),
        pem(CERTIFICATE, issuing.signed_by(&key, &Issuer::new(root, &root_key)).unwrap().der()),
    ];
    let leaf = |name: &str, days| Profile {
        names: vec![name.parse().unwrap()],
        days,
        ..Profile::new([Usage::Server])
    };
    let below = Profile { days: 9, ..profile(Usage::Authority, "CN=Below") };
    for _ in 0..blocks.len() {
        blocks.rotate_left(1);
        let authority = Authority::parse(blocks.concat().as_bytes()).unwrap();
        let chain =
            authority.chain(&key.subject_public_key_info(), profile::date(NOW).unwrap()).unwrap();
        chain.check(&leaf("example.org", 30), NOW).unwrap();
        assert_eq!(distinguished::to_text(chain.name()), "CN=Issuing");
        assert!(refusal(&chain, &leaf("example.org", 31)).contains("fewer days"));
        assert!(refusal(&chain, &leaf("other.net", 30)).contains("do not permit other.net"));
        assert!(refusal(&chain, &below).contains("path length is 1"));
    }
    // A damaged block could be the one with the limits.
    assert!(Authority::parse((blocks.concat() + &pem(CERTIFICATE, b"x")).as_bytes()).is_err());
}

#[test]
fn text_around_a_block_may_be_latin1() {
    let file = |label, der: &[u8]| [b"Z\xfcrich\n", pem(label, der).as_bytes(), b"\xe9"].concat();
    Request::parse(&file(REQUEST, &request(&KeyPair::generate().unwrap()))).unwrap();
    Authority::parse(&file(CERTIFICATE, &certificate(&profile(Usage::Authority, "CN=a")))).unwrap();
}

#[test]
fn contradictory_profiles_are_refused() {
    let server =
        Profile { names: vec!["a.example".parse().unwrap()], ..Profile::new([Usage::Server]) };
    let serials = [(); 2].map(|()| server.certificate_params(NOW).unwrap().serial_number);
    assert_ne!(serials[0], serials[1]);
    for refused in [
        profile(Usage::Server, "CN=a.example"),
        Profile::new([Usage::Authority]),
        Profile { usages: vec![Usage::Server, Usage::Authority], ..server.clone() },
        Profile { names: vec!["https://a.example".parse().unwrap()], ..server.clone() },
        Profile { days: 0, ..server.clone() },
        Profile { days: 399, ..server.clone() },
        Profile { path_length: 1, ..server },
    ] {
        assert!(refused.certificate_params(NOW).is_err(), "{refused:?}");
    }
}

#[test]
fn misleading_names_are_refused() {
    for name in ["localhost", "*.A.example", "::1", "a@b.example", "spiffe://a.example/b"] {
        assert!(name.parse::<Name>().is_ok(), "{name}");
    }
    for name in [
        "",
        "a.example\0.b",
        "*.org",
        "a.*.org",
        "a..b",
        "-a.b",
        "a:443",
        "1.2.3.256",
        "ü.ch",
        "@a",
    ] {
        assert!(name.parse::<Name>().is_err(), "{name}");
    }
    for subject in ["", "Root", "CN=", "CN=a,CN=b", "C=Swiss", "CN=a\nb", "X=1"] {
        assert!(subject.parse::<Subject>().is_err(), "{subject}");
    }
}

#[test]
fn mail_addresses_and_uris_follow_their_grammar() {
    let kind = |name: &str| match name.parse::<Name>().ok()?.0 {
        rcgen::SanType::URI(_) => Some("uri"),
        rcgen::SanType::Rfc822Name(_) => Some("mail"),
        _ => Some("other"),
    };
    for (name, expected) in [
        ("o'neil+ci.1@a.example", Some("mail")),
        ("mailto:ann@a.example", None),
        ("ann,bob@a.example", None),
        ("ann..lee@a.example", None),
        ("sip:ann@a.example", Some("uri")),
        ("urn:uuid:f81d4fae-7dec-11d0-a765-00a0c91e6bf6", Some("uri")),
        ("urn:", None),
        ("git+ssh://ann@[::1]:22/a%20b", Some("uri")),
        ("spiffe:///web", None),
        ("spiffe://a.example/<name>", None),
        ("spiffe://a.example/100%", None),
        ("1a://a.example", None),
    ] {
        assert_eq!(kind(name), expected, "{name}");
    }
    let server =
        Profile { names: vec!["urn:a:b".parse().unwrap()], ..Profile::new([Usage::Server]) };
    assert!(server.certificate_params(NOW).is_err());
}

#[test]
fn escapes_in_subjects_are_decoded_or_refused() {
    let printed: Subject = r"L = Z\C3\BCrich, O = a\2C b".parse().unwrap();
    assert_eq!(printed, "/L=Zürich/O=a, b".parse::<Subject>().unwrap());
    for subject in [r"CN=a\", r"CN=\C3", r"CN=a\00b", r"CN=CORP\user"] {
        assert!(subject.parse::<Subject>().is_err(), "{subject}");
    }
}

#[test]
fn only_issued_certificates_may_lack_a_subject() {
    let server = Profile { names: vec!["::1".parse().unwrap()], ..Profile::new([Usage::Server]) };
    assert!(server.certificate_params(NOW).is_ok());
    assert!(server.self_signed_params(NOW).is_err());
}
