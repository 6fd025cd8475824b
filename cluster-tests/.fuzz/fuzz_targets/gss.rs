#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    nfs::fuzz_gss(data);
});
