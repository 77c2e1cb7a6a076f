#![no_main]

use quorate_types::Appointment;

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<Appointment>(data));
