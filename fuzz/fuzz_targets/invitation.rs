#![no_main]

use quorate_types::{Millis, invitation::Invitation};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    quorate_fuzz::format::<Invitation>(data);
    let _ = Invitation::from_text(&String::from_utf8_lossy(data), Millis(0));
});
