//! Writes what a fuzzer cannot guess into the corpora: every format that the tests have pinned, for
//! each decoder (the others' formats are hostile bytes to it), and recorded runs for the member.

use quorate_fuzz::{ceremony, rsa, store};
use std::{fs, io, path::Path};

fn main() -> io::Result<()> {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut formats = Vec::new();
    for of in ["types", "ceremony", "recovery"] {
        let snapshots = here.join(format!("../crates/quorate-{of}/tests/snapshots"));
        for entry in fs::read_dir(snapshots)? {
            formats.push(bytes(&fs::read_to_string(entry?.path())?)?);
        }
    }
    formats.extend(quorate_gateway::fuzz::SEEDS.map(Vec::from));
    formats.extend(rsa::items());
    formats.push(store::SEED.into());
    formats.push(age_plugin_quorate::fuzz::SEED.into());
    formats.extend(quorate_pkcs11::fuzz::SEEDS.map(Vec::from));
    let recipient = "../crates/age-plugin-quorate/tests/snapshots/certified-recipient.hex";
    formats.push(bytes(&fs::read_to_string(here.join(recipient))?)?.split_off(1));
    let cosigning = fs::read_to_string(here.join("../crates/quorate-witness/src/snapshots.hex"))?;
    for (_kind, digits) in cosigning.lines().filter_map(|line| line.split_once(' ')) {
        formats.push(bytes(digits)?);
    }
    for entry in fs::read_dir(here.join("fuzz_targets"))? {
        let target = entry?.path();
        let target = target.file_stem().ok_or(io::ErrorKind::InvalidData)?;
        let corpus = here.join("corpus").join(target);
        if target == "ceremony" {
            write(&corpus, ceremony::runs())?;
        } else if target == "ecdsa_letters" {
            write(&corpus, quorate_crypto::ecdsa::fuzz::seeds())?;
        } else if target == "rsa_dealing" {
            write(&corpus, rsa::seeds())?;
        } else {
            write(&corpus, formats.iter().cloned())?;
        }
    }
    Ok(())
}

fn write(corpus: &Path, seeds: impl Iterator<Item = Vec<u8>>) -> io::Result<()> {
    fs::create_dir_all(corpus)?;
    for (at, seed) in seeds.enumerate() {
        fs::write(corpus.join(format!("seed-{at}")), seed)?;
    }
    Ok(())
}

fn bytes(text: &str) -> io::Result<Vec<u8>> {
    let digits: Vec<u8> = text.bytes().filter(u8::is_ascii_hexdigit).collect();
    let byte = |pair: &[u8]| {
        let pair = str::from_utf8(pair).map_err(io::Error::other)?;
        u8::from_str_radix(pair, 16).map_err(io::Error::other)
    };
    digits.chunks(2).map(byte).collect()
}
