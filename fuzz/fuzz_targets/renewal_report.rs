#![no_main]

use quorate_types::renewal_report::RenewalReport;

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::format::<RenewalReport>(data));
