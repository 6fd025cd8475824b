#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    tenure_domain::fuzz::controller(data);
});
