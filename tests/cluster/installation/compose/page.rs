//! The commands of `docs/start/docker-compose.md`, typed into a shell in a user's checkout.
//!
//! The page's image is compiled in Docker, unless `QUORATE_COMPOSE_PROGRAMS` names a folder with the
//! programs. `QUORATE_COMPOSE` names another Compose than the one that `.ci/long` installs.

use super::{Compose, PORTS, answers, feed};
use crate::installation::deployment::{page, sections};
use quorate_tests::{binary, eventually, ok, repository, stderr};
use std::{
    env, fs,
    path::Path,
    process::{Command, Output},
    time::{Duration, Instant},
};
use tempfile::TempDir;

const START: &str = "Start a cluster";
const CURL: &str = "Encrypt with curl";
const CONSOLE: &str = "Open the console";
const CLI: &str = "Use the CLI";
const HOST: &str = "Use it from the host";
const AFRESH: &str = "Stop the cluster, or start afresh";
const TOUR: [&str; 3] = ["Rotate the shares", "Stop two nodes", "Read the audit log"];
/// These need PostgreSQL's image, an invitation, and the programs of a release build.
const NOT_FOLLOWED: [&str; 3] = ["Transit on PostgreSQL", "Invitations", "Build the image"];
/// The last release whose file had no ready keys, gateway or console.
const RELEASE: &str = "8e029a8";
const DECRYPT: &str = "curl -sS -H \"$AUTH\" 127.0.0.1:8300/v1/decrypt -d @secret.json";
/// A call that waits for a timeout takes at least the gateway's default of ten seconds.
const QUICK: Duration = Duration::from_secs(9);

#[test]
fn every_section_with_commands_is_accounted_for() {
    let page = with_prompts(&page("start/docker-compose"));
    let titles = [&[START, CURL, CONSOLE, CLI, HOST, AFRESH][..], &TOUR, &NOT_FOLLOWED].concat();
    assert_eq!(sections(&page, &titles).len(), page.matches("\nhost$ ").count());
}

#[test]
#[ignore = "long"]
fn page_runs_as_printed_and_starts_ten_times() {
    let installed = repository().join("target/compose-2/bin/docker-compose");
    let program = env::var("QUORATE_COMPOSE").unwrap_or(installed.display().to_string());
    let programs = env::var("QUORATE_COMPOSE_PROGRAMS").ok();
    let build = programs.as_deref().map_or(vec!["full"], |folder| vec!["prebuilt", folder]);
    let Some(user) = User::new(&program, &build) else { return };
    let page = page("start/docker-compose");

    user.follow(&page, &[START, CURL]);
    front_needs_tokens_on_loopback(&user);
    let printed = user.follow(&page, &[CONSOLE]);
    let url = printed.split_whitespace().find(|word| word.starts_with("http://")).unwrap();
    console_shows_and_only_reads(&user, url);
    user.follow(&page, &[&TOUR[..], &[CLI, HOST]].concat());
    markdown_rebuilds_nothing(&user);
    three_stopped_nodes_fail_quickly(&user);

    // The host's home has pins of the first cluster by now.
    user.follow(&page, &[AFRESH, START, CURL, CLI, HOST]);
    for round in 0..10 {
        let keeps_volumes = round % 3 == 2;
        user.must(if keeps_volumes { "docker compose down" } else { "docker compose down -v" });
        user.must("docker compose up --wait");
        if keeps_volumes {
            assert!(user.must(DECRYPT).contains("aGVsbG8="), "the token and the key are kept");
        }
        user.follow(&page, &[CURL]);
    }
}

#[test]
#[ignore = "long"]
fn released_commands_and_volumes_work_with_compose_1() {
    let programs = binary("quorate").parent().unwrap().display().to_string();
    let Some(user) = User::new("docker-compose", &["prebuilt", &programs]) else { return };
    assert!(user.must("docker compose version --short").starts_with("1.29"));
    // That release had defaults for a new key's purpose and clients.
    let released = released("docs/start/docker-compose.md")
        .replace("key create demo", "key create demo --purpose decrypt --client client");
    let page = page("start/docker-compose");

    let file = user.compose.folder.join("docker-compose.yml");
    let current = fs::read(&file).unwrap();
    fs::write(&file, self::released("docker-compose.yml")).unwrap();
    user.must("docker compose up --build --detach");
    eventually("the nodes serve", || {
        let status = user.run("docker compose run --rm cli quorate cluster status");
        String::from_utf8_lossy(&status.stdout).contains("5 serve")
    });
    user.follow(&released, &[START]);
    // A key of the user's own, which has the name of a ready one.
    user.must(
        "docker compose run --rm cli quorate key create example-sign \
        --purpose wrap --client client",
    );

    fs::write(&file, current).unwrap();
    user.must("docker compose up --build --detach");
    user.compose.wait_until_healthy(&["api"]);
    user.follow(&released, &[HOST]);
    user.follow(&page, &[CURL]);
    let keys = user.must("docker compose run --rm cli quorate key list --purpose wrap");
    assert!(keys.contains("example-sign") && keys.contains("example-wrap"), "{keys}");

    user.follow(&page, &[AFRESH]);
    user.follow(&released, &[START, HOST]);
}

fn front_needs_tokens_on_loopback(user: &User) {
    for url in ["127.0.0.1:8300/v1/list-keys -d {}", "127.0.0.1:7480/api/state"] {
        assert_eq!(user.must(&format!("curl -s -o /dev/null -w %{{http_code}} {url}")), "401");
    }
    let rebound = "curl -s -o /dev/null -w %{http_code} -H 'Host: rebound.invalid' 127.0.0.1:7480";
    assert_eq!(user.must(rebound), "421");
    let ports = user.must("docker compose ps -q | xargs -n 1 docker port");
    assert_eq!(ports.lines().count(), 4, "{ports}");
    assert!(ports.lines().all(|line| line.contains("-> 127.0.0.1:")), "{ports}");
    assert_eq!(user.must("docker compose exec -T api ls -A /operator"), "");
}

fn console_shows_and_only_reads(user: &User, url: &str) {
    let token = url.split_once("#token=").unwrap().1;
    assert!(!user.must("docker compose logs").contains(token));
    let browser = "chromium --headless --no-sandbox --disable-gpu --no-proxy-server \
        --disable-background-networking --user-data-dir=browser --virtual-time-budget=5000 \
        --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' --dump-dom";
    eventually("a browser shows the console", || {
        user.must(&format!("{browser} '{url}'")).contains("All nodes serve")
    });
    let refusal = user.must(&format!(
        "curl -sS -X POST -H 'Authorization: Bearer {token}' -H 'Origin: http://127.0.0.1:7480' \
         -H 'Sec-Fetch-Site: same-origin' '127.0.0.1:7480/api/sign?act=freeze&target=all&duration=1h&reason=x'"
    ));
    assert!(refusal.contains("only reads"), "{refusal}");
}

/// Nor do the files that the page's commands have written.
fn markdown_rebuilds_nothing(user: &User) {
    let image = "docker image inspect -f '{{.Id}} {{index .Config.Labels \"quorate.profile\"}}' quorate:local";
    let before = user.must(image);
    assert!(before.trim_end().ends_with(" quick"), "{before}");
    user.must("find . -name '*.md' -exec sed -i '$a An edit.' {} +");
    user.must("docker compose build");
    assert_eq!(user.must(image), before);
}

fn three_stopped_nodes_fail_quickly(user: &User) {
    user.must("docker compose stop node-1 node-2 node-3");
    // The first call may be the one that finds the nodes gone.
    for is_first in [true, false, false] {
        let begun = Instant::now();
        let refusal = user.must(DECRYPT);
        assert!(refusal.contains("\"error\":\"unavailable\""), "{refusal}");
        assert!(is_first || begun.elapsed() < QUICK, "{:?}: {refusal}", begun.elapsed());
    }
    user.must("docker compose up --wait");
    eventually("the key works again", || user.must(DECRYPT).contains("aGVsbG8="));
}

/// Somebody with a shell in a checkout that has the umask 027 and CRLF line ends.
struct User {
    compose: Compose,
    /// Dropped after `compose`, which needs its file to remove the containers.
    _checkout: TempDir,
}

impl User {
    fn new(compose: &str, build: &[&str]) -> Option<Self> {
        if !answers(&[compose, "version"]) {
            println!("skipped: {compose} does not run");
            return None;
        }
        let checkout = tempfile::tempdir().unwrap();
        let compose = Compose::new(&[compose], checkout.path(), build)?;
        check_out(checkout.path());
        Some(Self { compose, _checkout: checkout })
    }

    /// Runs the commands under these headings, checks their output, and returns all of it.
    fn follow(&self, page: &str, titles: &[&str]) -> String {
        let mut all = String::new();
        for step in sections(&with_prompts(page), titles) {
            let done = self.run(&step.command);
            let printed = String::from_utf8_lossy(&done.stdout).into_owned() + &stderr(&done);
            assert!(done.status.success(), "{}: {printed}", step.command);
            let as_on_the_page = self
                .ports()
                .fold(printed.clone(), |text, (usual, ours)| text.replace(&ours, &usual));
            assert_eq!(step.missing(&as_on_the_page), None, "{}: {printed}", step.command);
            all += &printed;
        }
        all
    }

    fn must(&self, command: &str) -> String {
        ok(&self.run(command))
    }

    /// Runs a line with our Compose and our ports. Its variables are kept for the next one.
    fn run(&self, command: &str) -> Output {
        let command = command.replace("docker compose", &self.compose.command.join(" "));
        let command = self.ports().fold(command, |line, (usual, ours)| line.replace(&usual, &ours));
        let programs = binary("quorate").parent().unwrap().display().to_string();
        let script = format!(
            "set -o pipefail; PATH={programs}:$PATH; touch .variables; . ./.variables\n\
             {command} || exit\n\
             printf 'AUTH=%q\\n' \"$AUTH\" >.variables"
        );
        let mut shell = self.compose.program("bash");
        shell.args(["-c", &script]);
        feed(shell, b"")
    }

    /// Returns each published address as the page has it, and as this test has it.
    fn ports(&self) -> impl Iterator<Item = (String, String)> {
        let address = |port: &str| format!("127.0.0.1:{port}");
        PORTS.iter().map(move |(name, usual)| (address(usual), address(self.compose.setting(name))))
    }
}

/// Copies the working tree, as git would write it with `core.autocrlf` and without `.gitattributes`.
fn check_out(folder: &Path) {
    const COPY: &str = "set -o pipefail; umask 027
        git ls-files -z --cached --others --exclude-standard |
            tar -c --null --ignore-failed-read -T - | tar -x --no-same-permissions -C \"$1\" &&
        grep -rlIZ '' \"$1\" | xargs -0 sed -i 's/$/\\r/'";
    let mut copy = Command::new("bash");
    ok(&copy.args(["-c", COPY, "copy"]).arg(folder).current_dir(repository()).output().unwrap());
}

fn released(path: &str) -> String {
    let mut git = Command::new("git");
    ok(&git
        .args(["show", &format!("{RELEASE}:{path}")])
        .current_dir(repository())
        .output()
        .unwrap())
}

/// Names the machine in each prompt, as the other pages do.
fn with_prompts(page: &str) -> String {
    page.replace("\n$ ", "\nhost$ ")
}
