#!/usr/bin/env bash
# Runs a release's own tests of its Python client or of the doors against today's programs.
#
#   tests/compat/suites.sh COMMIT python|doors [ARGUMENTS OF PYTEST]
#
# The programs are those in QUORATE_BIN, or in target/debug. outdated.txt has the tests that are left out, with reasons.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
[[ ${2:-} =~ ^(python|doors)$ ]] || { echo "usage: $0 COMMIT python|doors [ARGUMENTS OF PYTEST]" >&2; exit 2; }
commit=$(git -C "$root" rev-parse --verify "$1^{commit}")
release=${commit:0:7} suite=$2
shift 2
QUORATE_BIN=$(realpath "${QUORATE_BIN:-$root/target/debug}")
export QUORATE_BIN PYTHONDONTWRITEBYTECODE=1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git -C "$root" archive "$commit" | tar -x -C "$work"
mapfile -t outdated < <(awk -v release="$release" '$1 == release { print "--deselect=" $2 }' "$root/tests/compat/outdated.txt")

if [ "$suite" = python ]; then
    cd "$work/clients/python"
    python3 -m venv "$work/venv"
    "$work/venv/bin/pip" install --quiet --disable-pip-version-check --require-hashes --only-binary :all: -r requirements.txt
    export PYTHONPATH=src
    "$work/venv/bin/python" generate.py
    "$work/venv/bin/python" -m pytest -q tests/test_cluster.py "$@" "${outdated[@]}"
else
    # 0.1.1 changed two answers and is released too, so a setting chooses between them.
    [ "$release" != 07f6352 ] || export QUORATE_ALLOW_RETIRED=1 QUORATE_ORDERS_ACCEPTED=1
    QUORATE_CLIENTS=${QUORATE_CLIENTS:-$root/target/gateway-clients-$release} "$work/tests/gateways/run" "$@" "${outdated[@]}"
fi
