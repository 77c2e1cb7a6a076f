#!/bin/sh
# Builds the wheel with the native engine, which serves CPython 3.11 and later.
#
#   wheel.sh [--library FILE] OUT [OPTIONS OF MATURIN]
#
#   --library FILE   package this libquorate_python.so, and compile nothing
#
# It needs Rust, and on PATH a `python` with maturin and grpcio-tools, as requirements.txt has them.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
usage='usage: wheel.sh [--library FILE] OUT [OPTIONS OF MATURIN]'
library=
if [ "${1:-}" = --library ]; then
    library=$(realpath -e "${2:?$usage}")
    shift 2
fi
out=$(realpath -m "${1:?$usage}")
shift
cd "$here"
PYTHONDONTWRITEBYTECODE=1 python generate.py

if [ -z "$library" ]; then
    exec python -m maturin build --locked --out "$out" "$@"
fi

# maturin learns of the library from Cargo's messages, so a stand-in for `cargo rustc` names it.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$library" "$work/libquorate_python.so"
cat >"$work/message.json" <<END
{"reason": "compiler-artifact", "package_id": "$(cargo pkgid --locked quorate-python)", "features": [], "fresh": true,
 "target": {"name": "quorate_python", "kind": ["cdylib"], "crate_types": ["cdylib"], "src_path": ""},
 "profile": {"opt_level": "0", "debug_assertions": false, "overflow_checks": false, "test": false},
 "filenames": ["$work/libquorate_python.so"]}
END
cat >"$work/cargo" <<END
#!/bin/sh
[ "\$1" = rustc ] || exec "$(command -v cargo)" "\$@"
tr -d '\n' <"$work/message.json"
END
chmod +x "$work/cargo"
CARGO=$work/cargo python -m maturin build --locked --target-dir "$work" --out "$out" "$@"
