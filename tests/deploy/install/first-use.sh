#!/bin/sh
# The README's first steps, with the `quorate` on PATH and in an empty folder. Prints "hello".
set -eu
work=$(mktemp -d)
cd "$work"
quorate dev >dev.log 2>&1 &
dev=$!
trap 'kill "$dev" 2>/dev/null; wait "$dev" 2>/dev/null || true; rm -rf "$work"' EXIT

tries=0
until grep -qs "is ready" dev.log; do
    tries=$((tries + 1))
    if [ "$tries" -gt 600 ] || ! kill -0 "$dev" 2>/dev/null; then
        cat dev.log >&2
        exit 1
    fi
    sleep 0.2
done
echo hello | quorate --home quorate-dev/client encrypt --key demo >hello.qrt
quorate --home quorate-dev/client decrypt <hello.qrt
