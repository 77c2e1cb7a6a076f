//! The shared library that the wheel ships. This test also makes `cargo test` build it, for
//! `clients/python/test.sh`, which tests its behaviour.

use std::{env, fs, process::Command};

#[test]
fn library_is_a_module_without_libpython() {
    // target/PROFILE/build/PACKAGE/HASH/out/TEST
    let test = env::current_exe().unwrap();
    let mut find = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tools/library.sh"));
    let found = find.arg(test.ancestors().nth(5).unwrap()).arg("python").output().unwrap();
    assert!(found.status.success(), "{found:?}");
    let library = fs::read(str::from_utf8(&found.stdout).unwrap().trim_end()).unwrap();
    let library = String::from_utf8_lossy(&library);
    assert!(library.contains("PyInit__native"));
    // A wheel that names one Python's library would load in no other.
    assert!(!library.contains("\0libpython3"));
}
