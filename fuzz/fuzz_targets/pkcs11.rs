#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    quorate_pkcs11::fuzz::parse(bytes);
});
