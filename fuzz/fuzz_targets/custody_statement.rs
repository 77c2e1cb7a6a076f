#![no_main]

use quorate_types::CustodyStatement;

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<CustodyStatement>(data));
