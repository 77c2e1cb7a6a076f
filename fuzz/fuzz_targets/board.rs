#![no_main]

use quorate_board::{
    Posting, SignedPosting, call, freeze::OwnFreezes, sheet::Stored, vetoed::Vetoed,
};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    quorate_fuzz::format::<Posting>(data);
    quorate_fuzz::format::<SignedPosting>(data);
    quorate_fuzz::format::<Stored>(data);
    quorate_fuzz::format::<quorate_board::ended::Ended>(data);
    quorate_fuzz::format::<call::Call>(data);
    quorate_fuzz::format::<call::Reply>(data);
    quorate_fuzz::format::<quorate_board::news::Question>(data);
    quorate_fuzz::format::<quorate_board::news::Answer>(data);
    quorate_fuzz::format::<quorate_board::retirement::Question>(data);
    quorate_fuzz::format::<quorate_board::retirement::Answer>(data);
    quorate_fuzz::format::<OwnFreezes>(data);
    quorate_fuzz::format::<Vetoed>(data);
});
