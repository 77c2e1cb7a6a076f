//! Gives this package's tests more threads than cores. `harness/admission.rs` decides how many run.

fn main() {
    // Cargo passes the variable on to the test programs of this package, and to no others.
    println!("cargo::rerun-if-env-changed=RUST_TEST_THREADS");
    if std::env::var_os("RUST_TEST_THREADS").is_none() {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        println!("cargo::rustc-env=RUST_TEST_THREADS={}", 3 * cores);
    }
}
