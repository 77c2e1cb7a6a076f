#!/bin/sh
# Builds everything that people download from the committed HEAD. Two runs with the same tools give the same bytes.
#
#   deploy/release.sh [--profile NAME] [--programs FOLDER] [OUT]
#
#   --profile NAME      the Cargo profile (default: dist)
#   --programs FOLDER   package these programs, and compile nothing
#   OUT                 a new or empty folder (default: target/download)
#
# It needs git, Rust, a C compiler, GNU tar, dpkg-deb, and Python 3.11 with venv and a package index.
# It works in target/release-build; CARGO_TARGET_DIR replaces `target`.
set -eu
umask 022
export LC_ALL=C TZ=UTC PYTHONDONTWRITEBYTECODE=1
unset DPKG_DEB_COMPRESSOR_TYPE DPKG_DEB_COMPRESSOR_LEVEL

PROGRAMS='quorate quorate-node quorate-coordinator quorate-gateway age-plugin-quorate sigstore-kms-quorate'
MODULE=libquorate_pkcs11.so

main() {
    read_arguments "$@"
    export_source
    [ -n "$programs" ] || compile
    archive_programs
    deploy/debian/build.sh "$programs" "$files" "$notices" >&2
    package_python
    describe_tools >"$files/BUILD-INFO"

    # OUT gets its files last, so that a failed run leaves nothing that looks like a release.
    cd "$files"
    sha256sum -- * >"$scratch/SHA256SUMS"
    mv -- * "$scratch/SHA256SUMS" "$out"
    cat "$out/SHA256SUMS"
    echo "release.sh: Quorate $version ($QUORATE_COMMIT) is in $out" >&2
}

read_arguments() {
    usage='usage: release.sh [--profile NAME] [--programs FOLDER] [OUT]'
    checkout=$(cd "$(dirname "$0")/.." && pwd -P)
    target=$(realpath -m "${CARGO_TARGET_DIR:-$checkout/target}")
    profile=dist programs='' out=$target/download
    while [ $# -gt 0 ]; do
        case $1 in
        --profile) profile=${2:?$usage} && shift ;;
        --programs) programs=$(realpath -e "${2:?$usage}") && shift ;;
        -*) fail "$usage" ;;
        *) [ $# = 1 ] || fail "$usage"; out=$(realpath -m "$1") ;;
        esac
        shift
    done
    origin=${programs:+"taken ready-made"}
    [ ! -e "$out" ] || [ -z "$(ls -A "$out")" ] || fail "$out is not empty: remove it, or name another folder"
    # Before the long build, so that a missing tool does not waste it.
    for tool in git cargo python3 dpkg-deb; do
        command -v $tool >/dev/null || fail "$tool is not installed"
    done
}

# Copies HEAD to a folder of its own and enters it, so that no ignored file can get into a package.
export_source() {
    cd "$checkout"
    [ -e .git ] || fail "$checkout is not a git checkout: clone the repository"
    changes=$(git status --porcelain --untracked-files=normal)
    [ -z "$changes" ] || fail "a release is built from a commit: commit or remove these changes first
$changes"
    version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
    # Python would spell 0.2.0-rc.1 differently, and dpkg would sort it after 0.2.0.
    case $version in *[!0-9.]*) fail "a release's version is three numbers, and Cargo.toml has $version" ;; esac
    QUORATE_COMMIT=$(git rev-parse HEAD)
    SOURCE_DATE_EPOCH=$(git log -1 --no-show-signature --format=%ct)
    export QUORATE_COMMIT SOURCE_DATE_EPOCH

    # The path is fixed, so that Cargo keeps other people's crates from one run to the next.
    work=$target/release-build
    scratch=$work/scratch source=$work/scratch/source files=$work/scratch/files
    rm -rf "$scratch"
    mkdir -p "$source" "$files" "$out"
    git -c core.autocrlf=false -c tar.umask=022 archive --output "$scratch/source.tar" HEAD
    # With the commit's times, Cargo would take the build of a later commit for fresh.
    tar -xf "$scratch/source.tar" --touch --no-same-owner -C "$source"
    cd "$source"
    host=$(rustc -vV | sed -n 's/^host: //p')
    cargo metadata --locked --format-version 1 --filter-platform "$host" >"$scratch/metadata.json"
}

compile() {
    # The name of a registry's folder depends on the mirror, so CARGO_HOME alone would not do.
    crates=$(python3 deploy/dependencies.py folder <"$scratch/metadata.json")
    # If the component rust-src is installed, rustc names its files instead of /rustc/HASH.
    library=$(rustc --print sysroot)/lib/rustlib/src/rust
    case $work$crates$library in *[[:space:]=]*)
        fail "compiler flags cannot name a path with a space or '=': $work, $crates, $library" ;;
    esac
    rust_flags='' c_flags=''
    for map in "$work=/build" "$source=/quorate" "$crates=/crates" \
        "$library=/rustc/$(rustc -vV | sed -n 's/^commit-hash: //p')"; do
        rust_flags="$rust_flags --remap-path-prefix=$map" c_flags="$c_flags -ffile-prefix-map=$map"
    done
    # curve25519-dalek then has its AVX-512 arithmetic too, and picks by the processor when it runs.
    if [ "${host%%-*}" = x86_64 ] && [ "$(rustc -V | cut -d . -f 2)" -ge 89 ]; then
        rust_flags="$rust_flags --cfg=curve25519_dalek_backend=\"avx512\""
    fi
    (
        # The caller's settings would change the programs.
        for name in $(env | grep -oE '^(CARGO_(PROFILE_|ENCODED_RUSTFLAGS|BUILD_TARGET)|AWS_LC_|(HOST_|TARGET_)?CFLAGS)\w*'); do
            unset "$name"
        done
        RUSTFLAGS=$rust_flags CFLAGS=$c_flags CARGO_INCREMENTAL=0 \
            cargo build --locked --profile "$profile" --target-dir "$work/target"
    )
    case $profile in dev) programs=$work/target/debug ;; *) programs=$work/target/$profile ;; esac
    origin="built with the profile $profile"

    # No flag reaches a path that code takes from `env!`.
    for file in $PROGRAMS $MODULE; do
        ! grep -aqF -e "$work" -e "$crates" "$programs/$file" ||
            fail "$file contains $work or $crates, so a build in another folder would differ"
    done
}

archive_programs() {
    root=$scratch/quorate-$version-$host
    for program in $PROGRAMS; do
        install -D -m 0755 -t "$root/bin" "$programs/$program"
    done
    install -m 0755 -t "$root/bin" deploy/clevis/*
    install -D -m 0644 -t "$root/lib/pkcs11" "$programs/$MODULE"
    install -D -m 0644 -t "$root/lib/systemd/system" deploy/systemd/*
    deploy/manual.sh "$programs/quorate" "$root/share"

    doc=$root/share/doc/quorate
    notices=$doc/THIRD-PARTY-LICENSES
    install -D -m 0644 -t "$doc" LICENSE-APACHE LICENSE-MIT README.md CHANGELOG.md
    cargo tree --locked --edges normal,no-proc-macro --prefix none --format '{p}' --color never >"$scratch/linked"
    python3 deploy/dependencies.py list "$scratch/linked" <"$scratch/metadata.json" >"$files/DEPENDENCIES.tsv"
    python3 deploy/dependencies.py sbom "$scratch/linked" <"$scratch/metadata.json" >"$files/quorate-$version.cdx.json"
    python3 deploy/dependencies.py licences "$scratch/linked" <"$scratch/metadata.json" >"$notices"
    pack "$root"
}

package_python() {
    # The build tools, in the versions and with the hashes that the client's tests use.
    awk '/^[a-z]/ { keep = /^(grpcio|grpcio-tools|maturin|protobuf|setuptools|typing-extensions)==/ } keep' \
        clients/python/requirements.txt >"$scratch/tools.txt"
    python3 -m venv "$scratch/venv"
    python=$scratch/venv/bin/python
    "$python" -m pip install --quiet --disable-pip-version-check --no-compile \
        --require-hashes --only-binary :all: -r "$scratch/tools.txt" >&2
    cp LICENSE-APACHE LICENSE-MIT clients/python
    if [ -e "$programs/libquorate_python.so" ]; then
        PATH=$scratch/venv/bin:$PATH clients/python/wheel.sh --library "$programs/libquorate_python.so" "$files" >&2
    else
        echo "warning: this release has no native wheel, since $programs lacks libquorate_python.so" >&2
    fi
    (
        cd clients/python
        "$python" generate.py
        # The source package brings the generated code, so it needs no generator.
        sed -i -e '/^# grpcio-tools/d' -e '/^requires = /s/, "grpcio-tools[^"]*"//' pyproject.toml
        setuptools build_sdist "$scratch/sdist"

        # setuptools leaves times and owners in a source package, so it is packed again. The wheel
        # comes from that package, which shows that it builds alone.
        tar -xzf "$scratch/sdist/quorate-$version.tar.gz" --no-same-owner -C "$scratch/sdist"
        pack "$scratch/sdist/quorate-$version"
        cd "$scratch/sdist/quorate-$version"
        setuptools build_wheel "$files"
    )
}

# setuptools HOOK OUT
setuptools() {
    "$python" -c "import sys, setuptools.build_meta as m; m.$1(sys.argv[1], {'quiet': '1'})" "$2" \
        >"$scratch/python.log" 2>&1 || fail "$1 has failed: $(cat "$scratch/python.log")"
}

# pack FOLDER: writes FOLDER.tar.gz, with nothing of this machine, user or hour in it.
pack() {
    tar -cf "$1.tar" --format=gnu --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner \
        --mode=u=rwX,go=rX,a-s -C "$(dirname "$1")" "$(basename "$1")"
    gzip -n <"$1.tar" >"$files/$(basename "$1").tar.gz"
}

# What a second builder must match.
describe_tools() {
    echo "Quorate $version, commit $QUORATE_COMMIT, for $host"
    echo "programs $origin"
    for tool in rustc cargo cc ld ldd dpkg-deb tar gzip python3; do
        $tool --version 2>/dev/null | sed -n 1p
    done
}

fail() {
    echo "release.sh: $1" >&2
    exit 1
}

main "$@"
