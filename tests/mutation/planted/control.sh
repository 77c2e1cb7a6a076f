#!/bin/sh
# Plants bugs in a copy of quorate-control, and checks that its tests find each of them.
# usage: control.sh [BUG…]   With BUILD set, that command prints Cargo's messages about the real tests.
set -eu
cd "$(dirname "$0")/../../.."
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
crate=$copy/crates/quorate-control

${BUILD:-cargo test --workspace --locked --test control --no-run --message-format json} >"$copy/built"
mkdir "$copy/crates"
cp -R crates/quorate-control "$crate"
rustc --edition 2024 -o "$copy/apply" tests/mutation/planted/apply.rs
"$copy/apply" "$copy/crates"

# The copy links the real build's libraries, so nothing else is compiled again.
for name in $(sed -n '/^\[dependencies/,$s/^\([a-z][a-z0-9_-]*\).*/\1/p' "$crate/Cargo.toml" | tr - _); do
    library=$(grep -o "[^\"]*/lib$name-[0-9a-f]*\.rlib" "$copy/built" | tail -1)
    printf '%s\n' "--extern=$name=$library" "--extern=$name=${library%.rlib}.rmeta"
done >"$copy/options"
# Each of their dependencies has a folder of its own.
grep -oE '[^"]*/lib[^"/]*\.(rlib|so)"' "$copy/built" | sed 's|\(.*\)/.*|-Ldependency=\1|' >>"$copy/options"
rustc --edition 2024 "@$copy/options" --crate-type rlib --crate-name quorate_control --out-dir "$copy" "$crate/src/lib.rs"
rustc --edition 2024 "@$copy/options" --extern "quorate_control=$copy/libquorate_control.rlib" \
    --test -o "$copy/control" "$crate/tests/control/main.rs"

first_failure() {
    name=$1
    shift
    QUORATE_PLANTED=$name "$copy/control" "$@" 2>&1 | grep -m1 '\.\.\. FAILED$' | cut -d' ' -f2
}

# A failure proves nothing unless the tests pass with every bug switched off.
cd crates/quorate-control
"$copy/control" --quiet
[ $# -gt 0 ] || set -- $(ls "$crate/tests/planted" | sed -n '/^setup/!s/\.patch$//p')
status=0
for bug; do
    found=$(first_failure "$bug")
    if [ -z "$found" ]; then
        # A rare bug needs as many cases as CI runs.
        found=$(first_failure "$bug" --ignored thousands)
        "$copy/control" --quiet --ignored thousands
    fi
    echo "$bug: ${found:-NOT FOUND}"
    [ -n "$found" ] || status=1
done
exit $status
