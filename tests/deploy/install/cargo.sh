#!/bin/sh
# Installs the committed source outside the checkout, and follows the README's first steps with it.
#
#   cargo.sh git [OPTIONS]      with `cargo install --git`
#   cargo.sh crate [OPTIONS]    from the archives of `cargo package`, as a registry would serve them
#
# OPTIONS go to `cargo install`, for example `--debug` for a shorter build.
set -eu
source=$(cd "$(dirname "$0")/../../.." && pwd)
from=${1:?usage: cargo.sh git|crate [OPTIONS]}
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

case $from in
git)
    cargo install --locked --root "$work" --git "file://$source" "$@" quorate-cli
    ;;
crate)
    cargo package --locked --no-verify --workspace \
        --exclude quorate-tests --exclude quorate-api-guard --exclude quorate-fixtures \
        --manifest-path "$source/Cargo.toml" --target-dir "$work/target"
    # Each archive takes the place of its published crate.
    echo "[patch.crates-io]" >patch.toml
    for archive in target/package/*.crate; do
        tar -xzf "$archive"
        folder=$(basename "$archive" .crate)
        echo "${folder%-*} = { path = \"$work/$folder\" }" >>patch.toml
    done
    cargo install --root "$work" --config "$work/patch.toml" "$@" --path quorate-cli-*
    ;;
*)
    echo "usage: cargo.sh git|crate [OPTIONS]" >&2
    exit 64
    ;;
esac
[ "$(PATH=$work/bin:$PATH "$source/tests/deploy/install/first-use.sh")" = hello ]
echo "installed from $from: quorate dev encrypts and decrypts"
