#![no_main]

use quorate_types::Attested;
use quorate_witness::order_forks::ForkReport;

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<Attested<ForkReport>>(data));
