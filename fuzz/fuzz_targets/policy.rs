#![no_main]

use quorate_types::{Attested, authority::policy::Policy};

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<Attested<Policy>>(data));
