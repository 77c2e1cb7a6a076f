#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    quorate_fuzz::format::<quorate_types::DestroyedReceipt>(data);
    quorate_fuzz::format::<quorate_types::version_deletion::VersionReceipt>(data);
});
