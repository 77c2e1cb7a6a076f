//! The file that `quorate-gateway store copy` writes.

use quorate_records::examine;
use std::{env, fs, process};

/// A whole copy with one record.
pub const SEED: &str = r#"{"quorate-store-v1":{"head":{"format":1,"id":"000102030405060708090a0b0c0d0e0f"},"revision":7}}
{"record":{"name":"object.json","value":"e30="}}
{"needs":[["store",1]]}
{"end":"581ba6447fa14797dfbb51b64b4bcd7a3dd1f336af7675a099ea819653e76fbf"}
"#;

/// Reads a copy. With Windows' line endings it must have the same content, or none again.
pub fn copy(data: &[u8]) {
    let file = env::temp_dir().join(format!("quorate-fuzz-copy-{}", process::id()));
    let read = |bytes: &[u8]| {
        fs::write(&file, bytes).expect("a scratch file");
        examine(&file).ok().map(|copy| (copy.records, copy.needs))
    };
    let content = read(data);
    assert!(content.is_some() || data != SEED.as_bytes(), "the seed is outdated");
    let lines = Vec::from_iter(data.split(|byte| *byte == b'\n'));
    assert_eq!(content, read(&lines.join(&b"\r\n"[..])));
    fs::remove_file(file).expect("a scratch file");
}
