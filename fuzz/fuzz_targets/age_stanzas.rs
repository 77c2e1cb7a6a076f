#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| age_plugin_quorate::fuzz::stanzas(bytes));
