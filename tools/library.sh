#!/usr/bin/env bash
# Prints the path of the shared library that Cargo has built last for a crate.
#
#   library.sh FOLDER_OF_PROGRAMS pkcs11|python
#
# `cargo build` puts it beside the programs. `cargo test` leaves it among the crate's intermediate files.
set -euo pipefail
usage='usage: library.sh FOLDER_OF_PROGRAMS pkcs11|python'
programs=${1:?$usage} name=${2:?$usage} newest=
file=libquorate_$name.so
for library in "$programs/$file" "$programs/build/quorate-$name"/*/out/"$file"; do
    # An existing file counts as newer than none.
    [ ! "$library" -nt "$newest" ] || newest=$library
done
[ -n "$newest" ] || { echo "$programs has no $file: run \`cargo build\`" >&2; exit 1; }
echo "$newest"
