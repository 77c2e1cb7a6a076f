#!/usr/bin/env bash
# Checks the package, and tests its wheel on both engines. It compiles nothing.
#
#   test.sh VENV [ARGUMENTS OF PYTEST]
#
# VENV has the packages of requirements.txt. With arguments, only pytest runs. QUORATE_BIN (default: target/debug) has the
# programs and the engine's library, as `cargo test --workspace --no-run` leaves them. The example's tests
# need the PostgreSQL that `tests/gateways/run --install` unpacks.
set -euo pipefail
venv=$(realpath -e "${1:?usage: test.sh VENV [ARGUMENTS OF PYTEST]}")
shift
QUORATE_BIN=$(realpath -e "${QUORATE_BIN:-$(dirname "$0")/../../target/debug}")
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export QUORATE_CLIENTS=${QUORATE_CLIENTS:-$PWD/../../target/gateway-clients}
export QUORATE_BIN PATH=$venv/bin:$QUORATE_BIN:$PATH PYTHONDONTWRITEBYTECODE=1 QUORATE_ENGINE=${QUORATE_ENGINE:-native}

library=$(../../tools/library.sh "$QUORATE_BIN" python)
./wheel.sh --library "$library" "$work" --compression-method stored >"$work/log" 2>&1 ||
    { cat "$work/log"; exit 1; }
python -m pip install --quiet --disable-pip-version-check --root-user-action ignore --no-deps --no-index \
    --target "$work/site" "$work"/*.whl
# The limit only ends a run that hangs: a slow machine under load must not reach it.
pytest=(env "PYTHONPATH=$work/site" timeout --foreground --kill-after 5 "${QUORATE_PYTHON_SECONDS:-3600}")
pytest+=(python -m pytest -q -p no:cacheprovider --durations 10 -o faulthandler_timeout=600)
if [ $# -gt 0 ]; then
    "${pytest[@]}" "$@"
    exit
fi

sources=(--no-cache --config pyproject.toml . ../gateway ../grpcio ../../tests/{api,compat,life,mutation})
sources+=(../../tools ../../benches/distance)
ruff check "${sources[@]}"
ruff format --check "${sources[@]}"
# The gateways' scripts import PyKMIP and generated stubs, which have no types here. Their folder `grpc` is no package.
mypy --cache-dir "$work/mypy-gateway" --ignore-missing-imports --no-namespace-packages ../gateway

# The tests with a real cluster often wait, so the others run beside them.
real=(tests/test_{application,arguments,cluster,look_ups,losses,native,oaep_cluster,processes,readme,versions}.py) status=0
"${pytest[@]}" "${real[@]}" >"$work/log" 2>&1 &
mypy --cache-dir "$work/mypy" && "${pytest[@]}" "${real[@]/#/--ignore=}" || status=$?
MYPYPATH=src mypy --cache-dir "$work/mypy" examples/columns/{columns,demo,test_columns}.py || status=$?
QUORATE_ENGINE=native "${pytest[@]}" examples/columns || status=$?
wait $! || status=$?
cat "$work/log"
[ "$status" != 124 ] || echo "the Python client's tests were cut off: they took too long"
exit "$status"
