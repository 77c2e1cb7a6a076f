#![no_main]

use quorate_types::reply_card::{InnerAnswer, ReplyCard};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    quorate_fuzz::format::<ReplyCard>(data);
    quorate_fuzz::format::<InnerAnswer>(data);
});
