#![no_main]

use quorate_types::share_repair::{LossEvidence, MendRequest};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    quorate_fuzz::format::<LossEvidence>(data);
    quorate_fuzz::format::<MendRequest>(data);
});
