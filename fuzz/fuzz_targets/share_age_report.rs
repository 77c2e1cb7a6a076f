#![no_main]

use quorate_types::{Attested, share_age::AgeReport};

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<Attested<AgeReport>>(data));
