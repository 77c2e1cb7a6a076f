//! The shared library that the wheel ships. This test also makes `cargo test` build it, for
//! `clients/python/test.sh`, which tests its behaviour.

use std::{
    env::{self, consts},
    fs,
};

#[test]
fn library_is_a_module_without_libpython() {
    let name = format!("{}quorate_python{}", consts::DLL_PREFIX, consts::DLL_SUFFIX);
    let library = fs::read(env::current_exe().unwrap().with_file_name(name)).unwrap();
    let library = String::from_utf8_lossy(&library);
    assert!(library.contains("PyInit__native"));
    // A wheel that names one Python's library would load in no other.
    assert!(!library.contains("\0libpython3"));
}
