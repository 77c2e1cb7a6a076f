#![no_main]

use quorate_types::share_age::AgeQuery;

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<AgeQuery>(data));
