//! Key files of other programs, and files without a key.

use super::*;
use quorate_sdk::ImportError;
use quorate_types::Suite;

/// RFC 8410, §10.3: without and with attributes and public key.
const RFC: &str = "-----BEGIN PRIVATE KEY-----
MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC
-----END PRIVATE KEY-----
";
const RFC_WITH_PUBLIC: &str = "-----BEGIN PRIVATE KEY-----
MHICAQEwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC
oB8wHQYKKoZIhvcNAQkJFDEPDA1DdXJkbGUgQ2hhaXJzgSEAGb9ECWmEzf6FQbrB
Z9w7lshQhqowtrbLDFw4rXAxZuE=
-----END PRIVATE KEY-----
";
const RFC_PUBLIC: &str = "19bf44096984cdfe8541bac167dc3b96c85086aa30b6b6cb0c5c38ad703166e1";
/// Made for this test: `openssl genpkey -algorithm ed25519`, and `ssh-keygen -t ed25519`.
const OPENSSL: &str = "-----BEGIN PRIVATE KEY-----
MC4CAQAwBQYDK2VwBCIEIOKTTuuCBGzNT9m70W/Q63k7im/xR5t6qe8MVT3L+00M
-----END PRIVATE KEY-----
";
const OPENSSL_PUBLIC: &str = "a273cf30ea3f5f6c9e6c80128952180cdf4011fd0856497f22ea0dd81e907b41";
const OPENSSH: &str = "-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAMwAAAAtzc2gtZW
QyNTUxOQAAACBI8wf3NxGOTeue06M0BrXbsL2xjvhzho1kbuku5WUpMwAAAJA9DEjePQxI
3gAAAAtzc2gtZWQyNTUxOQAAACBI8wf3NxGOTeue06M0BrXbsL2xjvhzho1kbuku5WUpMw
AAAECeuRlAdIuBnCAVL1oRA6ENPY4Fgzz4mts/XOwzxwiE/UjzB/c3EY5N657TozQGtduw
vbGO+HOGjWRu6S7lZSkzAAAACWEgY29tbWVudAECAwQ=
-----END OPENSSH PRIVATE KEY-----
";
const OPENSSH_PUBLIC: &str = "48f307f737118e4deb9ed3a33406b5dbb0bdb18ef873868d646ee92ee5652933";
/// The same under a passphrase.
const OPENSSH_SEALED: &str = "-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAACmFlczI1Ni1jdHIAAAAGYmNyeXB0AAAAGAAAABCY26UkaX
GcS95sLr11R6y4AAAAEAAAAAEAAAAzAAAAC3NzaC1lZDI1NTE5AAAAIKSIKPaZNhD7NANn
fhMsJAsYCUQNOfGFU9Vqr+RxIY9iAAAAkNlEZZcPGCe72S5947uFUbgAD+dV9cRf3/eIi7
yQfv8ILN9UqTU048PP4zqdNI5rr787mbmZiwpK89edU14YWV+v70xdkyXjFPDKpq1mYFn/
X3bozMfV0EjRKLGYLoY8OZkWTb3VPJdRKe/UXWX9Rq97/nfBzbujznBupwP4dwLDPwY+Oe
zR7rG/YT0IuVMeBg==
-----END OPENSSH PRIVATE KEY-----
";

/// Made for this test: `puttygen -t ed25519 -O private-openssh-new`, which pads to 16 bytes.
const PUTTYGEN: &str = "-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAMwAAAAtz
c2gtZWQyNTUxOQAAACBbc+CoTmjMx9n7xamNjfutxpfoDlBjDSylXoUM+R6QXAAA
AKAHJmZ/ByZmfwAAAAtzc2gtZWQyNTUxOQAAACBbc+CoTmjMx9n7xamNjfutxpfo
DlBjDSylXoUM+R6QXAAAAEAvyZIqOxf1CXqVDcBBXuETfY8lH+kP7+ufHYojdchm
eltz4KhOaMzH2fvFqY2N+63Gl+gOUGMNLKVehQz5HpBcAAAAD29wc0BleGFtcGxl
Lm9yZwECAwQFBgcICQoLDA0O
-----END OPENSSH PRIVATE KEY-----
";
const PUTTYGEN_PUBLIC: &str = "5b73e0a84e68ccc7d9fbc5a98d8dfbadc697e80e50630d2ca55e850cf91e905c";
/// `minisign -G -W`, with the public key that it wrote.
const MINISIGN: &str = "untrusted comment: minisign encrypted secret key
RWQAAEIyAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAX487Nv5Fc4zsBS+AZgkAbp4UWLw6ofqcs9zUOdAvkJ4IVZycFtCOon09NcNhdxaldEbqoW7OKYJUCivvBh6R3fe8fxFdNZkBAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=
";
const MINISIGN_PUBLIC: &str = "RWRfjzs2/kVzjH09NcNhdxaldEbqoW7OKYJUCivvBh6R3fe8fxFdNZkB";
/// `minisign -G`, under a passphrase.
const MINISIGN_SEALED: &str = "untrusted comment: minisign encrypted secret key
RWRTY0IydT1Vo5U1NrxtqK3X6lSNaWI9dNO6sCeWt3xG2aO9CLcAAAACAAAAAAAAAEAAAAAAPErB6PauEsEvZP1CGv3VvPsBdGUHWstxlpBKyggARhCVG21OOH+xblMbMPfftgdbXK22L332WbfUgnG9Umy4QJ4D747oVT7YSDiNl2fdUbg64avet2+NOnwd1UyDLDqNRmzPIK0jt8Y=
";
/// `signify -G -n`, with the public key that it wrote.
const SIGNIFY: &str = "untrusted comment: test secret key
RWRCSwAAAACQ6KVAx/mwnEnkonbrmF9GZxJ29M4bLJWOI912G53ma6CN3IwR9CX8cxKE1p6BN6Wg37K4+/wPQieE2O+6VjB95kU7oBJqJ6OmqEx9zGqW+19awip+rhNMwvkngXrpMgw=
";
const SIGNIFY_PUBLIC: &str = "RWSOI912G53ma+ZFO6ASaiejpqhMfcxqlvtfWsIqfq4TTML5J4F66TIM";
/// `openssl genpkey -algorithm RSA`.
const RSA: &str = "-----BEGIN PRIVATE KEY-----
MIIBVAIBADANBgkqhkiG9w0BAQEFAASCAT4wggE6AgEAAkEAtgGdOPGeVXgT7wUu
VZiqS+exNOBzDtvTJA5A4VVxpMxzj7Nf6yB67czFydQZGufBFBLRbxHxdKdfCXEG
hzHj/wIDAQABAkEAsYEpgNvEe768UiRPaBOYIqc4YEV2cUtaxJNSG3FlgD5wOYH0
eVgCnKgD8bTcJrJ/3uqCseVpLbZye8du19yg4QIhAN+QSmyfnyAIqXCfgncICo5T
ZO6Zsk52RstJlXkkQl9VAiEA0GnH5ikXFndykf2BPXq72SQxPGvkBauxuQ2yNSEj
rgMCIHUeZS7krHsero12suVizAzluWGaGSQrqEjFQs4U5cSFAiAIh2uw1ZmmR7ke
lFtHotAxMLP7Hwcz3DTnt9HFLtgA9QIgYVprf8JsKNuv4XVc9PIYrzjhSgAkNrXm
e3Xf0yOZoHk=
-----END PRIVATE KEY-----
";
/// RFC 8032, §7.1, test 1.
const SEED: &str = "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60";
const SEED_PUBLIC: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

fn public(text: &str) -> String {
    hex(&OwnedKey::parse(text.as_bytes()).unwrap().public_key(Suite::FrostEd25519).unwrap())
}

fn refused(bytes: &[u8]) -> String {
    OwnedKey::parse(bytes).unwrap_err().to_string()
}

#[test]
fn openssl_and_openssh_files_give_their_public_keys() {
    assert_eq!(public(RFC), RFC_PUBLIC);
    assert_eq!(public(RFC_WITH_PUBLIC), RFC_PUBLIC);
    assert_eq!(public(OPENSSL), OPENSSL_PUBLIC);
    assert_eq!(public(OPENSSH), OPENSSH_PUBLIC);
    assert_eq!(public(&OPENSSH.replace('\n', "\r\n")), OPENSSH_PUBLIC);
    // Ed25519 keys can be imported only for signing.
    for text in [RFC, OPENSSH] {
        let key = OwnedKey::parse(text.as_bytes()).unwrap();
        for suite in [Suite::Tdh2Ristretto255, Suite::VoprfRistretto255] {
            assert_eq!(key.public_key(suite), Err(ImportError::Form));
        }
    }
}

#[test]
fn scalar_is_read_raw_or_in_hexadecimal() {
    let mut raw = [7; 32];
    raw[31] = 0x0f;
    let key = OwnedKey::parse(&raw).unwrap();
    assert_eq!((*key.secret.to_bytes(), key.form()), (raw, KeyForm::Scalar));
    let text = hex(&raw);
    for text in [text.clone(), text.to_uppercase(), format!("  {text}\r\n")] {
        assert_eq!(*OwnedKey::parse(text.as_bytes()).unwrap().secret.to_bytes(), raw);
    }
    for suite in [Suite::Tdh2Ristretto255, Suite::FrostEd25519, Suite::VoprfRistretto255] {
        let public = key.public_key(suite).unwrap();
        suite.group().decode(&public).unwrap();
    }
}

#[test]
fn files_without_a_key_are_refused_with_advice() {
    // The group order, and one less.
    let order = "edd3f55c1a631258d69cf7a2def9de1400000000000000000000000000000010";
    assert!(refused(order.as_bytes()).contains("not canonical"));
    assert!(OwnedKey::parse(order.replacen("ed", "ec", 1).as_bytes()).is_ok());
    assert!(refused(&[0xff; 32]).contains("give its PKCS#8 or OpenSSH file"));
    assert!(refused(&[0; 32]).contains("zero"));
    assert!(refused(OPENSSH_SEALED.as_bytes()).contains("ssh-keygen -p -N '' -f COPY"));
    let sealed =
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMIGb\n-----END ENCRYPTED PRIVATE KEY-----\n";
    assert!(refused(sealed.as_bytes()).contains("openssl pkey -in FILE -out PLAIN"));
    // An EC key in PKCS#8, and other titles.
    let ec = "-----BEGIN PRIVATE KEY-----\n\
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg2XuCVOeSdzXlJAuo\n\
        dJe4Y0ormeeaHpYONyqhUSdJA7ehRANCAARShwFNlURUseORp2cb/lpeFBAx+rIM\n\
        uWFZxAskny7Uu1eV90hYG0sDTDs0dpTA4DD2XiWq1m7IcQHG9XYaIVDl\n\
        -----END PRIVATE KEY-----\n";
    assert!(refused(ec.as_bytes()).contains("Ed25519"), "{}", refused(ec.as_bytes()));
    assert!(refused(RSA.as_bytes()).contains("no Ed25519 key"));
    let form = "expected a scalar";
    for none in [&b""[..], b"hello", &[7; 31], &[7; 33], &[0xff; 64], "é".repeat(32).as_bytes()] {
        assert!(refused(none).contains(form), "{none:?}: {}", refused(none));
    }
    assert!(refused(&vec![b' '; MAX_FILE + 1]).contains("bytes at most"));
}

/// A flipped bit or a truncation gives another key only if it changes the seed, and only in a
/// format without the public key.
#[test]
fn damaged_file_never_gives_another_key() {
    for (text, of_seed) in [(RFC, 32 * 8), (RFC_WITH_PUBLIC, 0), (OPENSSH, 0)] {
        let title = text.lines().next().unwrap();
        let label = title.trim_start_matches("-----BEGIN ").trim_end_matches("-----");
        let body: String = text.lines().filter(|line| !line.starts_with('-')).collect();
        let bytes = base64(&body).unwrap();
        let wrapped = |bytes: &[u8]| {
            let body = STANDARD.encode(bytes);
            format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
        };
        let original = public(text);
        assert_eq!(public(&wrapped(&bytes)), original);
        let mut others = 0;
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.to_vec();
            changed[bit / 8] ^= 1 << (bit % 8);
            let Ok(key) = OwnedKey::parse(wrapped(&changed).as_bytes()) else { continue };
            others += usize::from(hex(&key.public_key(Suite::FrostEd25519).unwrap()) != original);
        }
        assert_eq!(others, of_seed, "{label}");
        for length in 0..bytes.len() {
            assert!(OwnedKey::parse(wrapped(&bytes[..length]).as_bytes()).is_err(), "{length}");
        }
        let mut longer = bytes.to_vec();
        longer.push(0);
        assert!(OwnedKey::parse(wrapped(&longer).as_bytes()).is_err());
    }
}

fn signing(bytes: &[u8], reading: Option<Reading>) -> Result<String, String> {
    let key = KeyFile::parse(bytes).and_then(|file| file.key(Suite::FrostEd25519, reading));
    let key = key.map_err(|fault| fault.to_string())?;
    Ok(hex(&key.public_key(Suite::FrostEd25519).unwrap()))
}

#[test]
fn a_seed_is_never_taken_for_a_scalar() {
    let bytes = hexadecimal(SEED).unwrap();
    let pair = [&bytes[..], &hexadecimal(SEED_PUBLIC).unwrap()].concat();
    for file in [&bytes[..], SEED.as_bytes(), STANDARD.encode(&bytes).as_bytes(), &pair] {
        assert_eq!(signing(file, None).as_deref(), Ok(SEED_PUBLIC));
    }
    // Printed in lines, as `xxd -p` does, and between colons, as `openssl pkey -text` does.
    let lines = format!("{}\n{}\n", &SEED[..60], &SEED[60..]);
    let colons: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    for text in [lines, colons.join(":"), format!("0x{SEED}")] {
        assert_eq!(signing(text.as_bytes(), None).as_deref(), Ok(SEED_PUBLIC), "{text}");
    }
}

#[test]
fn ambiguous_bytes_need_a_reading() {
    // One in 16 seeds is below the group order, and one in 32 is written as an expanded key is.
    for bytes in [[9; 32], [0x48; 32]] {
        let seed = signing(&bytes, Some(Reading::Seed)).unwrap();
        let scalar = signing(&bytes, Some(Reading::Scalar)).unwrap();
        assert_ne!(seed, scalar);
        let refused = signing(&bytes, None).unwrap_err();
        for part in ["--seed", &seed, "--scalar", &scalar] {
            assert!(refused.contains(part), "{part}: {refused}");
        }
        // The public key in the order settles the ambiguity.
        for public in [seed, scalar] {
            let stated: [u8; 32] = hexadecimal(&public).unwrap()[..].try_into().unwrap();
            let key = KeyFile::parse(&bytes).unwrap().key_of(Suite::FrostEd25519, &stated);
            assert_eq!(key.unwrap().public_key(Suite::FrostEd25519), Ok(stated));
        }
    }
    // Only a scalar can be imported for other purposes than signing.
    let mut bytes = [9; 32];
    bytes[31] = 0x0f;
    let key = KeyFile::parse(&bytes).unwrap().key(Suite::Tdh2Ristretto255, None).unwrap();
    assert_eq!((*key.secret.to_bytes(), key.source()), (bytes, KeySource::Scalar));
    // Printable text is taken as a seed only on request.
    assert!(signing(b"correct-horse-battery-staple-123", None).is_err());
}

#[test]
fn files_of_other_tools_are_recognised() {
    let bags = format!("Bag Attributes\n    friendlyName: a\nKey Attributes: <No>\n{OPENSSL}");
    let utf16: Vec<u8> = "\u{feff}"
        .encode_utf16()
        .chain(OPENSSL.encode_utf16())
        .flat_map(u16::to_le_bytes)
        .collect();
    let body: String = OPENSSL.lines().filter(|line| !line.starts_with('-')).collect();
    let der = base64(&body).unwrap();
    for file in [bags.as_bytes(), &utf16, &der] {
        assert_eq!(signing(file, None).as_deref(), Ok(OPENSSL_PUBLIC));
    }
    // ring tags the public key explicitly.
    let ring = format!("3053020101300506032b657004220420{SEED}a123032100{SEED_PUBLIC}");
    assert_eq!(signing(&hexadecimal(&ring).unwrap(), None).as_deref(), Ok(SEED_PUBLIC));
    assert_eq!(signing(PUTTYGEN.as_bytes(), None).as_deref(), Ok(PUTTYGEN_PUBLIC));
}

#[test]
fn both_pkcs8_versions_may_state_the_public_key() {
    let private = format!("300506032b657004220420{SEED}");
    for version in ["020100", "020101"] {
        for file in [
            format!("302e{version}{private}"),
            format!("3051{version}{private}812100{SEED_PUBLIC}"),
            format!("3053{version}{private}a000812100{SEED_PUBLIC}"),
        ] {
            assert_eq!(signing(&hexadecimal(&file).unwrap(), None).as_deref(), Ok(SEED_PUBLIC));
        }
    }
}

#[test]
fn other_der_is_refused_as_what_it_is() {
    for (file, says) in [
        ("300f300b06092a864886f70d01050d0400", "openssl pkey -in FILE"),
        (&format!("302a300506032b6570032100{SEED_PUBLIC}"), "a public key"),
        ("3006020100020107", "not an RSA key in the DER of PKCS#1"),
        ("30050201033000", "a PKCS#12 file"),
        (&format!("302e020100300506032b656e04220420{SEED}"), "an X25519 key"),
        ("300f020100300506032b65700403040107", "has 32 bytes"),
    ] {
        let refused = signing(&hexadecimal(file).unwrap(), None).unwrap_err();
        assert!(refused.contains(says), "{says}: {refused}");
    }
}

#[test]
fn minisign_and_signify_keys_keep_their_ids() {
    for (text, public) in [(MINISIGN, MINISIGN_PUBLIC), (SIGNIFY, SIGNIFY_PUBLIC)] {
        let public = base64(public).unwrap();
        assert_eq!(signing(text.as_bytes(), None), Ok(hex(&public[10..])));
        assert_eq!(KeyFile::parse(text.as_bytes()).unwrap().key_id().unwrap(), public[2..10]);
    }
    let refused = signing(MINISIGN_SEALED.as_bytes(), None).unwrap_err();
    assert!(refused.contains("minisign -C -W -s COPY"), "{refused}");
}

#[test]
fn other_keys_are_refused_as_what_they_are() {
    let two = OPENSSL.repeat(2);
    let minisign = format!("untrusted comment: x\n{MINISIGN_PUBLIC}\n");
    for (text, says) in [
        (RSA, "an RSA key of 512 bits is too small"),
        ("-----BEGIN DSA PRIVATE KEY-----\nAAAA\n-----END DSA PRIVATE KEY-----", "a DSA key"),
        ("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----", "a certificate"),
        ("PuTTY-User-Key-File-3: ssh-ed25519\n", "puttygen FILE -O private-openssh-new"),
        ("{\"kty\": \"OKP\"}", "jq -r .d FILE"),
        ("ssh-ed25519 AAAA", "a public key of SSH"),
        (&minisign, "a public key of minisign"),
        (&two, "more than one private key"),
    ] {
        let refused = signing(text.as_bytes(), None).unwrap_err();
        assert!(refused.contains(says), "{says}: {refused}");
    }
    let named = signing(OPENSSL.as_bytes(), Some(Reading::Scalar)).unwrap_err();
    assert!(named.contains("omit --scalar"), "{named}");
}
