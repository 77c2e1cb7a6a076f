#![no_main]

use quorate_types::{Attested, canary::CanaryReport};

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<Attested<CanaryReport>>(data));
