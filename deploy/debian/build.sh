#!/bin/sh
# Makes four Debian packages: quorate (the command and the plugins for other tools), and quorate-node,
# quorate-coordinator and quorate-gateway (each with its unit and user; the last also with the PKCS#11 module).
#
#   cargo build --profile dist --locked
#   deploy/debian/build.sh target/dist OUT [NOTICES]
#
# NOTICES is a file with the licences of other people's crates, which deploy/release.sh passes.
# DPKG_DEB_COMPRESSOR_TYPE replaces xz. The script needs dpkg-deb and gzip, nothing else.
# The packages run on this machine's Debian or Ubuntu release and on newer ones.
set -eu
umask 022 # dpkg-deb takes the modes of folders as they are

usage='usage: build.sh FOLDER_OF_PROGRAMS OUT [NOTICES]'
programs=${1:?$usage}
out=${2:?$usage}
notices=${3:-}
source=$(cd "$(dirname "$0")/../.." && pwd)
version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$source/Cargo.toml" | head -n 1)
case $version in *-*)
    echo "build.sh: dpkg would sort the pre-release $version after its release" >&2
    exit 1 ;;
esac
architecture=$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"

# The newest version of libc whose symbols any file in a folder uses.
libc() {
    grep -rhao 'GLIBC_2\.[0-9]*' "$1" | sort -t . -k 2 -n -u | tail -n 1 | sed 's/GLIBC_//'
}

# In KiB, as Debian counts: each file rounded up, and 1 for each folder. `du` would depend on the file system.
installed_size() {
    find "$1" -printf '%y %s\n' | awk '{ size += $1 == "f" ? int(($2 + 1023) / 1024) : 1 } END { print size }'
}

# documents NAME: the licences and the changelog. Minimal systems keep only `copyright`, so it has both licences.
documents() {
    doc=$work/$1/usr/share/doc/$1
    mkdir -p "$doc"
    {
        printf 'Quorate is licensed under Apache-2.0 or MIT, at your choice.\n\n'
        cat "$source/LICENSE-MIT"
        echo
        cat "$source/LICENSE-APACHE"
    } >"$doc/copyright"
    [ -z "$notices" ] || install -m 0644 "$notices" "$doc/THIRD-PARTY-LICENSES"
    gzip -9 -n -c "$source/CHANGELOG.md" >"$doc/changelog.gz"
}

# control NAME DESCRIPTION [DEPENDS]
control() {
    mkdir -p "$work/$1/DEBIAN"
    cat >"$work/$1/DEBIAN/control" <<EOF
Package: $1
Version: $version
Architecture: $architecture
Maintainer: The Quorate project <https://github.com/quorate/quorate>
Section: net
Priority: optional
Homepage: https://github.com/quorate/quorate
Installed-Size: $(installed_size "$work/$1")
Depends: libc6 (>= $(libc "$work/$1/usr")), libgcc-s1${3:+, $3}
Description: $2
 A key service in which no single party holds a key: nodes in separate
 jurisdictions each hold one share, and a quorum of them must agree to each use.
EOF
}

# finish NAME: builds the package.
finish() {
    # dpkg-deb would keep times before this one.
    [ -z "${SOURCE_DATE_EPOCH:-}" ] || find "$work/$1" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
    # The default differs between distributions, and Debian 11 cannot read Ubuntu's zstd.
    dpkg-deb -Z"${DPKG_DEB_COMPRESSOR_TYPE:-xz}" --root-owner-group \
        --build "$work/$1" "$out/$1_${version}_$architecture.deb"
}

# service NAME DESCRIPTION [DEPENDS]: a program that runs as a user of its own.
service() {
    root=$work/$1
    install -D -m 0755 "$programs/$1" "$root/usr/bin/$1"
    install -D -m 0644 "$source/deploy/systemd/$1.service" "$root/usr/lib/systemd/system/$1.service"
    sed -i "s|/usr/local/bin/|/usr/bin/|" "$root/usr/lib/systemd/system/$1.service"
    documents "$1"
    control "$1" "$2" "passwd, init-system-helpers${3:+, $3}"
    for script in postinst prerm postrm; do
        sed "s/@NAME@/$1/g" "$source/deploy/debian/$script" >"$root/DEBIAN/$script"
        chmod 0755 "$root/DEBIAN/$script"
    done
    finish "$1"
}

# All programs but the node call servers outside the cluster, and need certificate authorities for that.
quorate=$work/quorate
install -D -m 0755 -t "$quorate/usr/bin" "$programs/quorate" "$programs/age-plugin-quorate" \
    "$programs/sigstore-kms-quorate" "$source"/deploy/clevis/*
"$source/deploy/manual.sh" "$programs/quorate" "$quorate/usr/share"
documents quorate
control quorate "command line of the Quorate key service" ca-certificates
finish quorate

service quorate-node "node of the Quorate key service, holder of one share of each key"
service quorate-coordinator "coordinator of the Quorate key service, between clients and nodes" ca-certificates
module=$programs/libquorate_pkcs11.so
# `cargo test` leaves the library elsewhere.
[ -e "$module" ] || module=$("$source/tools/library.sh" "$programs" pkcs11)
install -D -m 0644 -t "$work/quorate-gateway/usr/lib/pkcs11" "$module"
service quorate-gateway "gateway of the Quorate key service, for the protocols of other systems" ca-certificates
