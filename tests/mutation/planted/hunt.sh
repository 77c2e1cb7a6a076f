#!/bin/sh
# Plants bugs in a copy of the source and checks that the simulators find each of them.
# See "Planted bugs" in CONTRIBUTING.md.
set -eu
cd "$(dirname "$0")/../../.."

case ${1:-all} in
    all) crates='*' targets='--test sim --test node_sim' ;;
    ceremony) crates=quorate-ceremony targets='--test sim' ;;
    node) crates=quorate-node targets='--test node_sim' ;;
    *) echo "usage: $0 [all|ceremony|node]" >&2; exit 2 ;;
esac

mkdir -p "${CARGO_TARGET_DIR:-target}"
target=$(cd "${CARGO_TARGET_DIR:-target}" && pwd)
copy=$target/planted

# The copy shares the target folder, so third-party crates are not built again. Cargo names a
# crate's artifacts after its path in the workspace: under `patched/` none replaces a real one.
rm -rf "$copy"
mkdir "$copy"
cp -Rp Cargo.lock README.md docs deploy proto tests "$copy"
cp -Rp crates "$copy/patched"
sed 's|"crates/|"patched/|g' Cargo.toml >"$copy/Cargo.toml"
cd "$copy"
rustc --edition 2024 -o apply tests/mutation/planted/apply.rs
./apply patched

# The node's simulator is among its unit tests, but `--lib` would build those of all crates. So
# its library becomes a test target. Its program goes, or it would replace the real one.
node=patched/quorate-node
mv $node/src/lib.rs $node/src/node_sim.rs
echo '//! Moved to `node_sim.rs`.' >$node/src/lib.rs
rm $node/src/main.rs
printf '\n[[test]]\nname = "node_sim"\npath = "src/node_sim.rs"\n' >>$node/Cargo.toml

# A smaller choice than `--workspace` would build the dependencies again, with other features.
hunt() {
    cargo test --workspace --locked --no-fail-fast --target-dir "$target" $targets -- planted:: "$@"
}

# A filter that matches nothing passes, so first count the tests that it matches.
hunt --list >hunts.txt
listed=$(grep -c ': test$' hunts.txt || true)
written=$(cat patched/$crates/tests/planted/*.rs | grep -c '#\[test\]')
if [ "$listed" != "$written" ]; then
    echo "$written hunts are written, but $listed would run: each must be in a module \`planted\`" >&2
    exit 1
fi
hunt --nocapture
