//! Many threshold signatures, each verified by the program `openssl`.

use super::*;
use std::{collections::BTreeSet, env, fs, path::Path, process::Command};

#[test]
#[ignore = "long: takes many minutes; QUORATE_SIGNATURES and QUORATE_THRESHOLD set its size"]
fn openssl_verifies_threshold_signatures() {
    let count: usize = env::var("QUORATE_SIGNATURES").map_or(10_000, |text| text.parse().unwrap());
    let t: u16 = env::var("QUORATE_THRESHOLD").map_or(3, |text| text.parse().unwrap());
    for curve in Curve::ALL {
        let folder = tempfile::tempdir().unwrap();
        let committee = Quorum::deal(curve, t, &CLUSTER, b"epoch");
        fs::write(folder.path().join("key"), committee.key.to_spki_der()).unwrap();
        let sets = (0..32u32).filter(|set| set.count_ones() == u32::from(t));
        let quorums: Vec<_> =
            sets.map(|set| committee.subset((0..5).filter(|i| (set >> i) & 1 == 1))).collect();
        let mut nonces = BTreeSet::new();
        let mut costs = Vec::new();
        for number in 0..count {
            // The signers change after every hundred signatures.
            let quorum = &quorums[number / 100 % quorums.len()];
            let message = format!("message {number}").into_bytes();
            let start = processor_ms();
            let signature = match number % 2 {
                0 => quorum.sign(digest(&message)),
                _ => quorum.sign_with(quorum.presign(1).remove(0), &message),
            };
            costs.push(processor_ms() - start);
            assert!(nonces.insert(signature.to_bytes()[..32].to_vec()));
            assert!(
                openssl_accepts(folder.path(), &message, &signature),
                "{number}: {signature:?}"
            );
            if number == 0 {
                assert!(!openssl_accepts(folder.path(), b"another message", &signature));
            }
        }
        println!("{curve}: OpenSSL verified {count} signatures by {t} of 5");
        let cold = costs[0];
        costs.sort_unstable();
        println!("processor time of all signers: first {cold} ms, median {} ms", costs[count / 2]);
    }
}

/// Returns the processor time of this thread, or zero on systems other than Linux.
fn processor_ms() -> u64 {
    let text = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    text.split_once(' ').map_or(0, |(ns, _)| ns.parse::<u64>().unwrap() / 1_000_000)
}

fn openssl_accepts(folder: &Path, message: &[u8], signature: &Signature) -> bool {
    fs::write(folder.join("message"), message).unwrap();
    fs::write(folder.join("signature"), signature.to_der()).unwrap();
    let arguments = "dgst -sha256 -keyform DER -verify key -signature signature message".split(' ');
    let output = Command::new("openssl").args(arguments).current_dir(folder).output();
    output.expect("openssl is installed").status.success()
}
