#![no_main]

use quorate_types::Canary;

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<Canary>(data));
