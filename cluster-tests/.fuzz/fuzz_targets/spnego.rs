#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    smb::fuzz::spnego(data);
});
