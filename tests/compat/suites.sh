#!/usr/bin/env bash
# Runs a release's own tests of its Python client or of the doors against today's programs.
#
#   tests/compat/suites.sh COMMIT SUITE [ARGUMENTS OF PYTEST]
#
#   python          its Python client, on the pure engine; or its wheel, if QUORATE_OLD_WHEEL names that
#   python-native   today's wheel on the native engine, with those tests that use a real cluster
#   python-pure     today's wheel on the pure engine
#   doors           its tests of the gateways
#
# The wheel is QUORATE_WHEEL, or is made from the library that `cargo test --workspace --no-run` has built.
# The programs are those in QUORATE_BIN, or in target/debug. outdated.txt has the tests that are left out, with reasons.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
usage="usage: $0 COMMIT python|python-native|python-pure|doors [ARGUMENTS OF PYTEST]"
[[ ${2:-} =~ ^(python(-native|-pure)?|doors)$ ]] || { echo "$usage" >&2; exit 2; }
commit=$(git -C "$root" rev-parse --verify "$1^{commit}")
release=${commit:0:7} suite=$2
shift 2
QUORATE_BIN=$(realpath "${QUORATE_BIN:-$root/target/debug}")
work=$(mktemp -d)
export QUORATE_BIN PYTHONPYCACHEPREFIX=$work/bytecode
trap 'rm -rf "$work"' EXIT
git -C "$root" archive "$commit" | tar -x -C "$work"
mapfile -t outdated < <(awk -v release="$release" -v suite="$suite" \
    '$1 == release || $1 == release "/" suite { print "--deselect=" $2 }' "$root/tests/compat/outdated.txt")

# make_python REQUIREMENTS
make_python() {
    python3 -m venv "$work/venv"
    export PATH=$work/venv/bin:$PATH
    pip install --quiet --disable-pip-version-check --no-compile --require-hashes --only-binary :all: -r "$1"
}

# install WHEEL
install() { pip install --quiet --disable-pip-version-check --no-deps --no-index "$1"; }

# The other files give their clients fake links, or test the pure engine's modules.
mapfile -t real < <(cd "$work/clients/python" && grep -l RealCluster tests/test_*.py)

if [ "$suite" = python ]; then
    wheel=${QUORATE_OLD_WHEEL:+$(realpath -e "$QUORATE_OLD_WHEEL")}
    cd "$work/clients/python"
    make_python requirements.txt
    unset PYTHONPATH QUORATE_ENGINE
    if [ -n "$wheel" ]; then
        install "$wheel"
    else
        export PYTHONPATH=$PWD/src
        python generate.py
    fi
    python -m pytest -q "${real[@]}" "$@" "${outdated[@]}"
elif [ "$suite" != doors ]; then
    make_python "$root/clients/python/requirements.txt"
    [ -n "${QUORATE_WHEEL:-}" ] ||
        "$root/clients/python/wheel.sh" --library "$("$root/tools/library.sh" "$QUORATE_BIN" python)" "$work/wheel" \
            --compression-method stored
    install "${QUORATE_WHEEL:-$(echo "$work"/wheel/*.whl)}"
    cd "$work/clients/python"
    rm -r src
    cp "$root/tests/compat/engine_check.py" .
    export QUORATE_ENGINE=${suite#python-}
    unset PYTHONPATH
    [ "$QUORATE_ENGINE" = native ] && tests=("${real[@]}") || tests=(tests)
    python -m pytest -q -p engine_check "${tests[@]}" "$@" "${outdated[@]}"
else
    # The releases' tests expect the PKCS#11 module beside the programs. Their pods would follow no link.
    mkdir "$work/programs"
    find "$QUORATE_BIN" -maxdepth 1 ! -type d -executable -exec cp -t "$work/programs" {} +
    cp "$("$root/tools/library.sh" "$QUORATE_BIN" pkcs11)" "$work/programs"
    QUORATE_BIN=$work/programs
    # 0.1.1 changed two answers and is released too, so a setting chooses between them.
    [ "$release" != 07f6352 ] || export QUORATE_ALLOW_RETIRED=1 QUORATE_ORDERS_ACCEPTED=1
    QUORATE_CLIENTS=${QUORATE_CLIENTS:-$root/target/gateway-clients-$release} "$work/tests/gateways/run" "$@" "${outdated[@]}"
fi
