//! The program `openssl` makes keys and ciphertexts, and verifies threshold signatures.

use super::committee::{Committee, KEY, layout};
use quorate_crypto::rsa::{Hash, Message, Oaep, OaepHash, Padding, PrivateKey, Seats};
use std::{env, fs, path::Path, process::Command};

const HASHES: [Hash; 3] = [Hash::Sha256, Hash::Sha384, Hash::Sha512];

fn run(folder: &Path, arguments: &str) -> bool {
    let output = Command::new("openssl").args(arguments.split(' ')).current_dir(folder).output();
    output.expect("openssl is installed").status.success()
}

/// Returns a new `RSAPrivateKey`.
pub(crate) fn generate(bits: usize, exponent: u32, primes: usize) -> Vec<u8> {
    let folder = tempfile::tempdir().unwrap();
    let options = format!(
        "-pkeyopt rsa_keygen_bits:{bits} -pkeyopt rsa_keygen_pubexp:{exponent} \
         -pkeyopt rsa_keygen_primes:{primes}"
    );
    assert!(run(folder.path(), &format!("genpkey -algorithm RSA {options} -out pem")));
    assert!(run(folder.path(), "rsa -in pem -traditional -outform DER -out der"));
    fs::read(folder.path().join("der")).unwrap()
}

/// Has the quorums sign `count` messages with each padding in turn, under all hashes and salts.
fn verify_many(committee: &Committee, count: usize) {
    let (folder, key) = (tempfile::tempdir().unwrap(), committee.key());
    let folder = folder.path();
    fs::write(folder.join("der"), key.to_pkcs1_der()).unwrap();
    assert!(run(folder, "rsa -RSAPublicKey_in -inform DER -in der -pubout -out key"));
    let quorums: Vec<Seats> = committee.sharing.layout().quorums().collect();
    for number in 0..count {
        let hash = HASHES[number % 3];
        let salts =
            [Padding::pss_longest(key, hash), Padding::pss(hash), Padding::Pss { salt_len: 0 }];
        for padding in [Padding::Pkcs1, salts[(number + number / 3) % 3]] {
            let data = format!("message {number}");
            let message = Message::of(padding, hash, data.as_bytes());
            let signature = committee.sign(quorums[number % quorums.len()], &message);
            key.verify(&message, &signature).unwrap();
            fs::write(folder.join("signature"), signature).unwrap();
            let mut arguments = format!("dgst -sha{} -verify key", 8 * hash.size());
            if let Padding::Pss { salt_len } = padding {
                arguments +=
                    &format!(" -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:{salt_len}");
            }
            let accepts = |data: &str| {
                fs::write(folder.join("data"), data).unwrap();
                run(folder, &format!("{arguments} -signature signature data"))
            };
            assert!(accepts(&data), "{number}: {padding:?}, {hash:?}");
            assert!(number > 0 || !accepts("another message"));
        }
    }
}

#[test]
fn openssl_verifies_every_padding_hash_and_salt() {
    verify_many(&Committee::deal(&KEY, layout(3, 5)), 10);
}

#[test]
#[ignore = "ci"]
fn openssl_agrees_on_its_own_keys_of_every_size() {
    // With 2,049 bits, the encoding of PSS is a byte shorter than the modulus.
    for (bits, exponent) in [(2049, 3), (3072, 65537), (4096, 65537)] {
        let der = generate(bits, exponent, 2);
        let key = PrivateKey::from_pkcs1_der(&der).unwrap();
        assert_eq!(key.public().bits(), bits);
        let committee = Committee::deal(&key, layout(2, 2));
        verify_many(&committee, 2);
        exchange_ciphertexts(&committee, &der, &[OaepHash::Sha1, OaepHash::Sha256]);
    }
}

#[test]
fn openssl_exchanges_ciphertexts_under_every_hash() {
    let der = generate(2048, 65537, 2);
    let committee = Committee::deal(&PrivateKey::from_pkcs1_der(&der).unwrap(), layout(3, 5));
    exchange_ciphertexts(&committee, &der, OaepHash::ALL);
}

/// Has each side open the other's ciphertexts, of the shortest and the longest message.
fn exchange_ciphertexts(committee: &Committee, private: &[u8], hashes: &[OaepHash]) {
    let (folder, key) = (tempfile::tempdir().unwrap(), committee.key());
    let folder = folder.path();
    fs::write(folder.join("der"), private).unwrap();
    let mut quorums = committee.sharing.layout().quorums().collect::<Vec<_>>().into_iter().cycle();
    for hash in hashes.iter().copied() {
        let plain = Oaep::new(hash);
        let mixed = plain.clone().with_mgf1(OaepHash::Sha1).with_label(b"a");
        let extra = " -pkeyopt rsa_mgf1_md:sha1 -pkeyopt rsa_oaep_label:61";
        for (length, oaep, extra) in
            [(1, plain.clone(), ""), (plain.max_message(key), mixed, extra)]
        {
            let openssl = |verb: &str, input: &[u8]| {
                fs::write(folder.join("in"), input).unwrap();
                let line = format!(
                    "pkeyutl -{verb} -inkey der -keyform DER -in in -out out \
                     -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:{hash}{extra}"
                );
                assert!(run(folder, &line), "{line}");
                fs::read(folder.join("out")).unwrap()
            };
            let message: Vec<u8> = (0..length).map(|at| at as u8).collect();
            let theirs = openssl("encrypt", &message);
            assert_eq!(
                committee.decrypt(quorums.next().unwrap(), &oaep, &theirs).unwrap(),
                message
            );
            let ours = oaep.encrypt(key, &message, &mut rand::rng()).unwrap();
            assert_eq!(openssl("decrypt", &ours), message);
        }
    }
}

#[test]
#[ignore = "long: takes many minutes; QUORATE_SIGNATURES sets its size"]
fn openssl_verifies_ten_thousand_of_each_padding() {
    let count = env::var("QUORATE_SIGNATURES").map_or(10_000, |text| text.parse().unwrap());
    verify_many(&Committee::deal(&KEY, layout(3, 5)), count);
    println!("OpenSSL verified {count} signatures of each padding by 3 of 5");
}
