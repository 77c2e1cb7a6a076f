#!/usr/bin/env bash
# Tries the laptops' platforms from Debian on x86-64, in target/arm.
#
#   arm.sh macos    compiles the SDKs and the CLI for macOS on ARM, and neither links nor runs them
#   arm.sh linux    builds the CLI for Linux on ARM, and runs `quorate demo` with it under qemu-user
set -euo pipefail
cd "$(dirname "$0")/../../.."
. .ci/steps.sh
prefix=$PWD/target/arm
export CARGO_TARGET_DIR=$prefix/target

macos() {
    local target=aarch64-apple-darwin
    rustup target add "$target"
    python3 -m venv "$prefix/zig"
    "$prefix/zig/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: ziglang==0.14.1 cargo-zigbuild==0.25.1
    # Only libraries: to link the CLI, its PostgreSQL driver needs two frameworks of Apple's SDK.
    # Nothing runs, so nothing is optimised. Unlike `dev`, the profile `release` has no levels for the cryptography.
    PATH=$prefix/zig/bin:$PATH cargo zigbuild --locked --target "$target" --release \
        --config profile.release.opt-level=0 --config profile.release.codegen-units=16 \
        --config profile.release.package.quorate-cli.opt-level=0 \
        --lib -p quorate-sdk -p quorate-operator -p quorate-client -p quorate-cli
}

linux() {
    local target=aarch64-unknown-linux-gnu
    rustup target add "$target"
    need aarch64-linux-gnu-gcc:crossbuild-essential-arm64 qemu-aarch64:qemu-user
    CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc \
        cargo build --locked --target "$target" --profile quick -p quorate-cli
    qemu-aarch64 -L /usr/aarch64-linux-gnu "$CARGO_TARGET_DIR/$target/quick/quorate" demo
}

case "$*" in
    macos | linux) ;;
    *) echo "usage: $0 macos|linux" >&2; exit 2 ;;
esac
"$1"
