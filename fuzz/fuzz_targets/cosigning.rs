#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    quorate_fuzz::format::<quorate_witness::AuditedLog>(data);
    quorate_fuzz::format::<quorate_witness::CosignedHead>(data);
    quorate_fuzz::format::<quorate_witness::Evidence>(data);
    quorate_fuzz::format::<quorate_witness::Observation>(data);
    quorate_fuzz::format::<quorate_witness::Offer>(data);
    quorate_fuzz::format::<quorate_witness::Release>(data);
    quorate_fuzz::format::<quorate_witness::SignedTestimony>(data);
});
