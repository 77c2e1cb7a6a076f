//! ECDSA key files. All keys were made for these tests, with the programs that are named.

use super::*;
use crate::import::{KeyFile, Reading};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use quorate_sdk::ImportError;
use quorate_types::Suite;

/// `openssl ecparam -name prime256v1 -genkey`.
const P256: &str = "-----BEGIN EC PARAMETERS-----
BggqhkjOPQMBBw==
-----END EC PARAMETERS-----
-----BEGIN EC PRIVATE KEY-----
MHcCAQEEIH7K1HJ0Ao5Vi/TFC3GQoA9GDykDgHSP7pFNQCvrcXycoAoGCCqGSM49
AwEHoUQDQgAElp6YbchiRYshk+Y4CQRupW7e0zWzVXUWLGWcMVifXhD4/pn80XYe
Lls1C/OcNIBN3CI1/KGrbwgv47DQHC8QnA==
-----END EC PRIVATE KEY-----
";
/// The same key after `openssl pkey`.
const P256_PKCS8: &str = "-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgfsrUcnQCjlWL9MUL
cZCgD0YPKQOAdI/ukU1AK+txfJyhRANCAASWnphtyGJFiyGT5jgJBG6lbt7TNbNV
dRYsZZwxWJ9eEPj+mfzRdh4uWzUL85w0gE3cIjX8oatvCC/jsNAcLxCc
-----END PRIVATE KEY-----
";
/// After `openssl ec -param_enc explicit`.
const P256_EXPLICIT: &str = "-----BEGIN EC PRIVATE KEY-----
MIIBaAIBAQQgfsrUcnQCjlWL9MULcZCgD0YPKQOAdI/ukU1AK+txfJyggfowgfcC
AQEwLAYHKoZIzj0BAQIhAP////8AAAABAAAAAAAAAAAAAAAA////////////////
MFsEIP////8AAAABAAAAAAAAAAAAAAAA///////////////8BCBaxjXYqjqT57Pr
vVV2mIa8ZR0GsMxTsPY7zjw+J9JgSwMVAMSdNgiG5wSTamZ44ROdJreBn36QBEEE
axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpZP40Li/hp/m47n60p8D54W
K84zV2sxXs7LtkBoN79R9QIhAP////8AAAAA//////////+85vqtpxeehPO5ysL8
YyVRAgEBoUQDQgAElp6YbchiRYshk+Y4CQRupW7e0zWzVXUWLGWcMVifXhD4/pn8
0XYeLls1C/OcNIBN3CI1/KGrbwgv47DQHC8QnA==
-----END EC PRIVATE KEY-----
";
/// After `openssl ec -conv_form compressed`.
const P256_COMPRESSED: &str = "-----BEGIN EC PRIVATE KEY-----
MFcCAQEEIH7K1HJ0Ao5Vi/TFC3GQoA9GDykDgHSP7pFNQCvrcXycoAoGCCqGSM49
AwEHoSQDIgAClp6YbchiRYshk+Y4CQRupW7e0zWzVXUWLGWcMVifXhA=
-----END EC PRIVATE KEY-----
";
/// After `openssl pkey -pubout`.
const P256_PUBLIC: &str = "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAElp6YbchiRYshk+Y4CQRupW7e0zWz\
    VXUWLGWcMVifXhD4/pn80XYeLls1C/OcNIBN3CI1/KGrbwgv47DQHC8QnA==";
/// A key on secp256k1, from OpenSSL.
const K256_PKCS8: &str = "-----BEGIN PRIVATE KEY-----
MIGEAgEAMBAGByqGSM49AgEGBSuBBAAKBG0wawIBAQQgCmiTr0aG4wl3qr9h++TM
PJe1p0y2/5QR+k6YevVyOpqhRANCAASBjFga/E02XixeF9ANDr2GVfuFkSpudLPk
KUcvyR1Fwq0sqf2pYsrncXs6tfprpCG4Kg0J/kA4G/I2Vps1VCO1
-----END PRIVATE KEY-----
";
/// The same key without its public key, as Java encodes one: 64 bytes.
const K256_SHORT: &str = "MD4CAQAwEAYHKoZIzj0CAQYFK4EEAAoEJzAlAgEBBCAKaJOvRobjCXeqv2H75Mw8\
    l7WnTLb/lBH6Tph69XI6mg==";
/// After `openssl pkey -pubout`.
const K256_PUBLIC: &str = "MFYwEAYHKoZIzj0CAQYFK4EEAAoDQgAEgYxYGvxNNl4sXhfQDQ69hlX7hZEqbnSz\
    5ClHL8kdRcKtLKn9qWLK53F7OrX6a6QhuCoNCf5AOBvyNlabNVQjtQ==";
/// `ssh-keygen -t ecdsa`.
const OPENSSH: &str = "-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAaAAAABNlY2RzYS
1zaGEyLW5pc3RwMjU2AAAACG5pc3RwMjU2AAAAQQQvXss4O5fIFz7iRt4ntDyFlALSr8O1
ZhManaiuKgObxdmev+RNECsVOMOSExBTr5qZaMijVF3bD16Ia/wosVzTAAAAoFi3iTRYt4
k0AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBC9eyzg7l8gXPuJG
3ie0PIWUAtKvw7VmExqdqK4qA5vF2Z6/5E0QKxU4w5ITEFOvmployKNUXdsPXohr/CixXN
MAAAAhAKbvLi2JC8E55XCXd0NW8ZZao9rlZvvXRAvXKaO7FQskAAAABHRlc3QBAgM=
-----END OPENSSH PRIVATE KEY-----
";
/// After `ssh-keygen -e -m PKCS8`.
const OPENSSH_PUBLIC: &str = "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEL17LODuXyBc+4kbeJ7Q8hZQC0q/D\
    tWYTGp2orioDm8XZnr/kTRArFTjDkhMQU6+amWjIo1Rd2w9eiGv8KLFc0w==";
/// A key of the same size on brainpoolP256r1.
const BRAINPOOL: &str = "-----BEGIN EC PRIVATE KEY-----
MHgCAQEEIDy4hpxdkd4+UWaN1EzLIuavzs9Eypia8Bux7mSRP6lLoAsGCSskAwMC
CAEBB6FEA0IABE9yhYCS1ySRH3NSkIk6dAXIkPY+eM/7IhC62s1F39svANhhyagc
6jjMzW/owLrOLXhZrtrn3eQ/gt2pYc9KL/Q=
-----END EC PRIVATE KEY-----
";

fn read(bytes: &[u8]) -> Result<OwnedKey, KeyFileFault> {
    let file = KeyFile::parse(bytes)?;
    let suite = file.suite().ok_or(KeyFileFault::Form)?;
    file.key(suite, None)
}

fn body(pem: &str) -> Vec<u8> {
    STANDARD.decode(pem.lines().filter(|line| !line.starts_with('-')).collect::<String>()).unwrap()
}

fn refusal(bytes: &[u8], suite: Suite, reading: Option<Reading>) -> String {
    KeyFile::parse(bytes).and_then(|file| file.key(suite, reading)).unwrap_err().to_string()
}

#[test]
fn ecdsa_files_give_their_public_keys() {
    for (file, public) in [
        (P256.as_bytes(), P256_PUBLIC),
        (P256_PKCS8.as_bytes(), P256_PUBLIC),
        (P256_EXPLICIT.as_bytes(), P256_PUBLIC),
        (&body(P256_COMPRESSED)[..], P256_PUBLIC),
        (STANDARD.encode(body(P256_PKCS8)).as_bytes(), P256_PUBLIC),
        (K256_PKCS8.as_bytes(), K256_PUBLIC),
        (K256_SHORT.as_bytes(), K256_PUBLIC),
        (&body(K256_SHORT)[..], K256_PUBLIC),
        (OPENSSH.as_bytes(), OPENSSH_PUBLIC),
    ] {
        let point = read(file).unwrap().ecdsa_public_key().unwrap();
        assert_eq!(point.to_spki_der(), body(public));
        assert_eq!(CurvePoint::from_spki_der(&body(public)), Ok(point));
    }
}

#[test]
fn exported_pkcs8_equals_that_of_openssl() {
    for pem in [P256_PKCS8, K256_PKCS8] {
        let secret = read(pem.as_bytes()).unwrap().secret.curve_secret().unwrap();
        assert_eq!(*secret.to_pkcs8_der(), body(pem));
    }
}

#[test]
fn bare_numbers_are_big_endian_and_in_range() {
    let suite = Suite::EcdsaSecp256k1;
    let public = CurvePoint::from_spki_der(&body(K256_PUBLIC)).unwrap();
    let number = &body(K256_SHORT)[32..];
    let stated = KeyFile::parse(number).unwrap().key(suite, None);
    let ordered = KeyFile::parse(number).unwrap().key_of(suite, &public.digest());
    for key in [stated, ordered] {
        assert_eq!(key.unwrap().ecdsa_public_key(), Some(public));
    }
    for outside in [[0; 32], [0xff; 32]] {
        assert!(refusal(&outside, suite, None).contains("below the curve's order"));
    }
    assert!(refusal(number, suite, Some(Reading::Seed)).contains("omit --seed"));
    assert!(refusal(b"correct horse battery staple 12\n", suite, None).contains("expected"));
}

#[test]
fn signed_integers_keep_their_value() {
    let source = KeySource::EcdsaOpenSsh;
    let [short, long] = [&[7; 31][..], &[&[0, 0][..], &[7; 31]].concat()[..]]
        .map(|number| key(Curve::P256, number, None, source).unwrap().ecdsa_public_key());
    assert_eq!(short, long);
    assert!(key(Curve::P256, &[7; 33], None, source).is_err());
}

#[test]
fn sec1_number_may_be_short_or_padded() {
    let expected = key(Curve::P256, &[7; 31], None, KeySource::EcdsaSec1).unwrap();
    for zeros in 0..=2 {
        let head = [0x30, 48 + zeros, 2, 1, 1, 4, 31 + zeros];
        let number = [vec![0; zeros.into()], vec![7; 31]].concat();
        let file = [&head[..], &number, &[0xa0, 10, 6, 8], Curve::P256.oid()].concat();
        assert_eq!(read(&file).unwrap().ecdsa_public_key(), expected.ecdsa_public_key());
    }
}

#[test]
fn ecdsa_key_enters_no_other_suite() {
    for suite in Suite::ALL.iter().copied().filter(|suite| *suite != Suite::EcdsaP256) {
        let text = refusal(P256.as_bytes(), suite, None);
        assert!(text.contains("a signing key for ecdsa-p256: say --suite ecdsa-p256"), "{text}");
        assert_eq!(read(P256.as_bytes()).unwrap().public_key(suite), Err(ImportError::PublicKey));
    }
    let suite = Suite::EcdsaP256;
    assert_eq!(OwnedKey::parse(&[7; 32]).unwrap().public_key(suite), Err(ImportError::PublicKey));
    assert!(refusal(BRAINPOOL.as_bytes(), suite, None).contains("on another curve"));
    let encrypted = P256_COMPRESSED.replacen('\n', "\nProc-Type: 4,ENCRYPTED\n", 1);
    assert!(refusal(encrypted.as_bytes(), suite, None).contains("openssl pkey -in FILE"));
}

#[test]
fn damaged_ecdsa_file_never_gives_another_key() {
    for (pem, label) in [(K256_PKCS8, ""), (P256_COMPRESSED, "EC "), (OPENSSH, "OPENSSH ")] {
        let original = read(pem.as_bytes()).unwrap().ecdsa_public_key();
        let bytes = body(pem);
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1 << (at % 8);
            let [flipped, cut] = [&flipped[..], &bytes[..at]].map(|bytes| {
                let title = format!("{label}PRIVATE KEY-----");
                let text = STANDARD.encode(bytes);
                read(format!("-----BEGIN {title}\n{text}\n-----END {title}").as_bytes()).ok()
            });
            assert!(flipped.is_none_or(|key| key.ecdsa_public_key() == original), "{label}{at}");
            assert!(cut.is_none(), "{label}{at}");
        }
    }
}
