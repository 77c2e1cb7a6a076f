# `just` alone lists the recipes.
_default:
    @just --list --unsorted

# Tell the whole story on five embedded nodes: `just demo --file PATH` takes another file.
demo *ARGS:
    cargo run --profile quick --locked -- demo {{ARGS}}

# Run the first tier of tests, as the README does; arguments go to cargo test.
test *ARGS:
    cargo test --workspace --locked {{ARGS}}

# Test the Python client on both engines; needs a venv with clients/python/requirements.txt.
python *ARGS:
    cargo test --workspace --locked --no-run
    clients/python/test.sh "$VIRTUAL_ENV" {{ARGS}}

# Test the gateways with the real clients of their protocols; arguments go to pytest.
gateways *ARGS:
    cargo build --locked
    tests/gateways/run {{ARGS}}

# Simulate reshares in disorder for so many seconds; a broken invariant prints its seed.
soak SECONDS FIRST="1000":
    QUORATE_SIM_SECONDS={{SECONDS}} QUORATE_FIRST={{FIRST}} cargo test --release --locked -p quorate-ceremony --test sim no_disorder -- --include-ignored --nocapture

# The same of whole nodes, with their stores, requests and nonces.
soak-nodes SECONDS FIRST="1000":
    QUORATE_SIM_SECONDS={{SECONDS}} QUORATE_FIRST={{FIRST}} cargo test --release --locked -p quorate-node --lib tests::sim::soak -- --ignored --nocapture

# Disasters, and operators who recover from them with mistakes.
soak-disasters SEEDS="1000" FIRST="1000":
    QUORATE_SIM_SEEDS={{SEEDS}} QUORATE_FIRST={{FIRST}} cargo test --release --locked -p quorate-node --lib soak_disasters -- --ignored --nocapture

# The same for years of absences, restarts and wrong clocks.
soak-years SECONDS FIRST="1000":
    QUORATE_SIM_SECONDS={{SECONDS}} QUORATE_FIRST={{FIRST}} cargo test --release --locked -p quorate-node --lib soak_years -- --ignored --nocapture

# So many seeds of years with former operators, retired nodes' keys, a lying coordinator and mistyped orders.
soak-hostile SEEDS="1000" FIRST="1000":
    QUORATE_SIM_SEEDS={{SEEDS}} QUORATE_FIRST={{FIRST}} cargo test --release --locked -p quorate-node --lib soak_hostile_years -- --ignored --nocapture

# Run the model-based test on fresh seeds (docs/internals/model-based-test.md): `start` in the background, `status`, `stop`, or `run SEEDS`.
soak-life *ARGS="start":
    python3 tests/life/soak.py {{ARGS}}

# Check that the simulators find every planted bug; CRATE is all, ceremony or node.
planted CRATE="all":
    tests/mutation/planted/hunt.sh {{CRATE}}

# Make Debian packages in target/debian.
deb:
    cargo build --profile dist --locked
    deploy/debian/build.sh target/dist target/debian

# Build everything that people download in target/download.
release *ARGS:
    deploy/release.sh {{ARGS}}

# Install the last commit from git and from packaged crates, and run `quorate dev` with each.
try-install *ARGS:
    tests/deploy/install/cargo.sh git {{ARGS}}
    tests/deploy/install/cargo.sh crate {{ARGS}}

# Check the formatting and refuse every warning, as CI does.
lint:
    cargo fmt --all --check
    cargo clippy --workspace --all-targets --locked -- -D warnings

# Build the API documentation; a broken link is an error.
docs:
    RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --locked

# Build the manual in target/book, and check its links.
book:
    cargo build --locked
    tools/book/run

# Check advisories, licences, bans and sources (needs `cargo install cargo-deny --locked`).
deny:
    cargo deny --locked check

# Fuzz every target, SECONDS each (needs `cargo install cargo-fuzz --locked`).
fuzz SECONDS="60":
    cargo run --quiet --manifest-path fuzz/Cargo.toml --example seeds
    for target in $(cargo fuzz list | grep -vx ceremony); do \
        RUSTC_BOOTSTRAP=1 cargo fuzz run "$target" -- -max_total_time={{SECONDS}} || exit 1; \
    done
    {{fuzz_ceremony}} -- -max_total_time={{SECONDS}}

# A ceremony is curve arithmetic: ten times as fast if not every comparison is traced.
fuzz_ceremony := "RUSTC_BOOTSTRAP=1 cargo fuzz run -s none --no-trace-compares --target-dir target/fuzz ceremony"

# Do all that CI does, in its order.
ci:
    .ci/run

# Run the checks that take hours, or only these parts; it resumes after an interruption. `just long status` lists them.
long *PARTS:
    .ci/long {{PARTS}}
