#![no_main]

use quorate_types::{Attested, authority::query::ValueReport};

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<Attested<ValueReport>>(data));
