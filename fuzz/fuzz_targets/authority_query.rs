#![no_main]

use quorate_types::authority::{Query, query::Setup};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    quorate_fuzz::format::<Query>(data);
    quorate_fuzz::format::<Setup>(data);
});
