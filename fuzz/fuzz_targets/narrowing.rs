#![no_main]

use quorate_types::authority::value::Narrowing;

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<Narrowing>(data));
