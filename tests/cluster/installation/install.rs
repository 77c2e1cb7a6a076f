//! Packages, installed outside the checkout. `just try-install` tries the two forms of `cargo install`.

use quorate_tests::{base_image, binary, ok, repository};
use std::{fs, process::Command};

/// Runs in a minimal Debian, with the packages in `/packages`.
const INSTALL_USE_PURGE: &str = r#"
    dpkg --install /packages/*.deb >&2
    for service in quorate-node quorate-coordinator quorate-gateway; do
        unit=/usr/lib/systemd/system/$service.service
        id "$(sed -n 's/^User=//p' $unit)" >&2
        "$(sed -n 's/^ExecStart=\([^ ]*\).*/\1/p' $unit)" --version >&2
    done
    as() { setpriv --reuid "$1" --regid "$1" --clear-groups "$@" >&2; }
    as quorate-node init --home /var/lib/quorate-node --kek-file /etc/quorate/kek --name node-1 \
        --endpoint node-1:7400 --provider Hetzner --home-jurisdiction DE --location DE
    as quorate-coordinator init --home /var/lib/quorate-coordinator --name one --endpoint one:7500
    test "$(stat -c %U /var/lib/quorate-archive)" = quorate-node
    age-plugin-quorate --version >&2
    test -z "$(env LD_PRELOAD=/usr/lib/pkcs11/libquorate_pkcs11.so true 2>&1)"
    zgrep -q threshold /usr/share/man/man1/quorate-key-create.1.gz
    bash -c '. /usr/share/bash-completion/completions/quorate && complete -p quorate' >&2
    setpriv --reuid nobody --regid nogroup --clear-groups sh -c "$FIRST_USE"

    mkdir -p /var/lib/quorate-node/store
    dpkg --purge quorate-node >&2
    test ! -e /usr/bin/quorate-node
    test -d /var/lib/quorate-node/store
"#;

#[test]
#[ignore = "long"]
fn debian_packages_work_and_purging_keeps_shares() {
    let has_dpkg = Command::new("dpkg-deb").arg("--version").output().is_ok();
    let Some(image) = has_dpkg.then(|| base_image(&["runtime"])).flatten() else {
        println!("skipped: needs dpkg-deb, a Docker engine and debootstrap");
        return;
    };
    let packages = tempfile::tempdir().unwrap();
    let mut build = Command::new(repository().join("deploy/debian/build.sh"));
    build.arg(binary("quorate").parent().unwrap()).arg(packages.path());
    // Compressing unoptimised programs would take longer than the rest of the test.
    ok(&build.env("DPKG_DEB_COMPRESSOR_TYPE", "none").output().unwrap());

    let first_use =
        fs::read_to_string(repository().join("tests/deploy/install/first-use.sh")).unwrap();
    let mut docker = Command::new("docker");
    docker.args(["run", "--rm", "--network", "none", "--env", "FIRST_USE", "--volume"]);
    docker.arg(format!("{}:/packages:ro", packages.path().display()));
    docker.args([&image, "sh", "-exc", INSTALL_USE_PURGE]).env("FIRST_USE", first_use);
    assert_eq!(ok(&docker.output().unwrap()), "hello\n");
}

#[test]
fn packaged_crate_contains_its_proto_files() {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["package", "--list", "--allow-dirty", "--offline", "-p", "quorate-rpc"]);
    let files = ok(&cargo.current_dir(repository()).output().unwrap());
    assert!(files.lines().any(|file| file == "proto/quorate/v1/node.proto"), "{files}");
}
