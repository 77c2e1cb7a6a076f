#![no_main]

use quorate_types::share_proof::ShareQuery;

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<ShareQuery>(data));
