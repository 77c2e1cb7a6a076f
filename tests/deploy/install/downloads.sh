#!/bin/sh
# Installs each download of a real release away from the checkout, and decrypts with it.
#
#   downloads.sh [FOLDER]     what deploy/release.sh has built (default: target/download)
#
# It needs a Python package index, and Docker and debootstrap for the Debian packages.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
files=$(realpath -e "${1:-${CARGO_TARGET_DIR:-$here/../../../target}/download}")
work=$(mktemp -d)
dev=
trap '[ -z "$dev" ] || { kill "$dev"; wait "$dev" 2>/dev/null || true; }; rm -rf "$work"' EXIT
cd "$work"
unset PYTHONPATH QUORATE_ENGINE

# works NAME OUTPUT
works() {
    [ "$2" = hello ] || { echo "FAILED: $1 gives \"$2\"" >&2; exit 1; }
    echo "$1 works"
}

(cd "$files" && sha256sum --check --quiet SHA256SUMS)

mkdir prefix
tar -xzf "$files"/quorate-*-linux-*.tar.gz --strip-components 1 -C prefix
PATH=$work/prefix/bin:$PATH
works "the archive" "$("$here/first-use.sh")"

image=$(bash "$here/../docker/base-images.sh" runtime | tail -n 1)
works "the Debian packages' cluster" "$(docker run --rm --network none --volume "$files:/files:ro" \
    --volume "$here/first-use.sh:/first-use.sh:ro" "$image" sh -ec '
        dpkg --install /files/*.deb >/dev/null
        for name in node coordinator gateway; do quorate-$name --version >&2; done
        setpriv --reuid nobody --regid nogroup --clear-groups sh /first-use.sh')"

quorate dev >dev.log 2>&1 &
dev=$!
timeout 120 sh -c 'until grep -qs "is ready" dev.log; do sleep 0.2; done'
echo hello | quorate --home quorate-dev/client encrypt --key demo >hello.qrt

# python_package ENGINE FILE
python_package() {
    python3 -m venv --clear venv
    venv/bin/python -m pip install --quiet --disable-pip-version-check --no-compile "$2"
    works "${2##*/}" "$(QUORATE_ENGINE=$1 venv/bin/python -m quorate --home quorate-dev/client decrypt <hello.qrt)"
}
python_package native "$files"/quorate-*-abi3-*.whl
python_package pure "$files"/quorate-*-none-any.whl
python_package pure "$files"/quorate-*[0-9].tar.gz
