#![no_main]

use quorate_types::bundle_answer::{BundleAnswer, SealedBundle};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    quorate_fuzz::format::<SealedBundle>(data);
    quorate_fuzz::format::<BundleAnswer>(data);
});
