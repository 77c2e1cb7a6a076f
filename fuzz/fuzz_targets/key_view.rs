#![no_main]

use quorate_types::{Attested, custody::KeyView};

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<Attested<KeyView>>(data));
