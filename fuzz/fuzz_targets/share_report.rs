#![no_main]

use quorate_types::{Attested, share_proof::ShareReport};

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<Attested<ShareReport>>(data));
