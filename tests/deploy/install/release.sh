#!/bin/sh
# Tries the packaging of deploy/release.sh: two builders get the same bytes, and the downloads work.
#
#   release.sh [FOLDER_OF_PROGRAMS]     default: target/debug
#
# It compiles nothing, and needs a Python package index.
set -eu
source=$(cd "$(dirname "$0")/../../.." && pwd)
quorate=$(realpath -e "${1:-${CARGO_TARGET_DIR:-$source/target}/debug}/quorate")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
unset CARGO_TARGET_DIR GIT_DIR GIT_INDEX_FILE
export GIT_CONFIG_GLOBAL=/dev/null

fail() {
    echo "FAILED: $1" >&2
    exit 1
}

# Compressing unoptimised programs would take minutes, so a script that starts the command stands in for each.
mkdir programs
for name in quorate quorate-node quorate-coordinator quorate-gateway age-plugin-quorate sigstore-kms-quorate \
    libquorate_pkcs11.so; do
    printf '#!/bin/sh\n# GLIBC_2.34\nexec "%s" "$@"\n' "$quorate" >programs/$name
    chmod +x programs/$name
done
# The module needs a newer libc than its package's program, and another build has left one too.
echo '# GLIBC_2.35' >>programs/libquorate_pkcs11.so
mkdir -p programs/build/quorate-pkcs11/0/out
echo stale >programs/build/quorate-pkcs11/0/out/libquorate_pkcs11.so

# The files as they are now, committed or not.
mkdir first
tar -c -C "$source" --exclude=.git --exclude=target --exclude=.venv . | tar -x --no-same-owner -C first
git -C first init --quiet
git -C first add .
git -C first -c user.name=test -c user.email=test commit --quiet --message release
(umask 077 && git clone --quiet first second/elsewhere)

first/deploy/release.sh --programs programs one >/dev/null 2>one.log &
first=$!
(
    # Times in archives have a resolution of up to two seconds.
    sleep 2
    umask 077
    TZ=Asia/Tokyo COLUMNS=40 DPKG_DEB_COMPRESSOR_TYPE=gzip CARGO_TARGET_DIR=other-target \
        second/elsewhere/deploy/release.sh --programs programs two
) >/dev/null 2>two.log &
second=$!
python3 -m venv venv
status=0
wait $first || status=$?
wait $second || status=$?
[ $status = 0 ] || fail "$(cat one.log two.log)"
diff -r one two || fail "two builds of one commit differ"

(cd one && sha256sum --check --quiet SHA256SUMS)
[ "$(ls one | wc -l)" = 11 ] && [ "$(wc -l <one/SHA256SUMS)" = 10 ] || fail "unexpected files: $(ls one)"
grep -q '^aws-lc-sys	' one/DEPENDENCIES.tsv || fail "a crate that ships is not listed"
! grep -E '^(proptest|protox|syn|quorate.*)	' one/DEPENDENCIES.tsv || fail "a crate that does not ship is listed"
! cut -f 3 one/DEPENDENCIES.tsv | grep -qx '' || fail "a crate has no licence"
python3 - one/*.cdx.json one/DEPENDENCIES.tsv <<'END' || fail "the SBOM differs from the list of crates"
import json, sys, uuid
sbom, rows = json.load(open(sys.argv[1])), open(sys.argv[2]).readlines()[1:]
serial = uuid.UUID(sbom["serialNumber"])
assert serial.urn == sbom["serialNumber"] and serial.variant == uuid.RFC_4122
hashed = [[each["name"], each["version"]] for each in sbom["components"] if "hashes" in each]
assert hashed == [row.split("\t")[:2] for row in rows]
needs, reached = {each["ref"]: each["dependsOn"] for each in sbom["dependencies"]}, ["quorate"]
for ref in reached:
    reached += set(needs[ref]) - set(reached)
assert sorted(reached[1:]) == sorted(each["bom-ref"] for each in sbom["components"])
END

mkdir prefix
tar -xzf one/quorate-*-linux-*.tar.gz --strip-components 1 -C prefix
prefix/bin/quorate --version
zgrep -q threshold prefix/share/man/man1/quorate-key-create.1.gz
grep -q '^==== rustls ' prefix/share/doc/quorate/THIRD-PARTY-LICENSES

for name in quorate quorate-node quorate-coordinator quorate-gateway; do
    grep -aq data.tar.xz one/${name}_*.deb || fail "$name is not compressed with xz"
    dpkg-deb --extract one/${name}_*.deb root
    doc=root/usr/share/doc/$name
    grep -q 'Apache License' $doc/copyright && grep -q 'Permission is hereby granted' $doc/copyright ||
        fail "$name lacks a licence"
    cmp $doc/THIRD-PARTY-LICENSES prefix/share/doc/quorate/THIRD-PARTY-LICENSES
done
cmp root/usr/lib/pkcs11/libquorate_pkcs11.so programs/libquorate_pkcs11.so
dpkg-deb --field one/quorate-gateway_*.deb Depends | grep -qF 'libc6 (>= 2.35)' || fail "the module's libc is ignored"
for name in quorate quorate-coordinator quorate-gateway; do
    dpkg-deb --field one/${name}_*.deb Depends | grep -qF ca-certificates || fail "$name trusts no authority"
done

# With the oldest protobuf that the package admits, and away from the repository.
sdist=$(ls one/quorate-*.tar.gz | grep -v linux)
oldest=$(tar -xzOf "$sdist" --wildcards '*/PKG-INFO' | sed -n 's/^Requires-Dist: protobuf>=//p' | head -n 1)
venv/bin/python -m pip install --quiet --disable-pip-version-check --no-compile --no-cache-dir \
    "$sdist" "protobuf==$oldest"
venv/bin/python -c 'import quorate.client, quorate.v1.client_pb2'
venv/bin/quorate-py --help >/dev/null

echo >>first/README.md
! first/deploy/release.sh --programs programs three 2>refused.log || fail "a changed checkout was accepted"
grep -q 'M README.md' refused.log || fail "$(cat refused.log)"

sed -i 's/^version = "\(.*\)"/version = "\1-rc.1"/' first/Cargo.toml
git -C first -c user.name=test -c user.email=test commit --quiet --all --message candidate
! first/deploy/release.sh --programs programs three 2>refused.log || fail "a pre-release was accepted"
grep -q 'three numbers' refused.log || fail "$(cat refused.log)"
echo "two builds are identical, and the archive and the source package work"
