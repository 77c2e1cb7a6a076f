"""Finds the checks that can be removed unnoticed. See "Mutants" in CONTRIBUTING.md."""

# ruff: noqa: S603, S607

import argparse
import hashlib
import json
import os
import re
import resource
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import plant

sys.path.append(str(Path(__file__).resolve().parents[3] / "tools"))
from tiers.run import read_tiers

ROOT = Path(__file__).resolve().parents[3]
WORK = ROOT / "target" / "mutants"
COPY = WORK / "source"
# The test programs of each crate. `--lib` would build those of all crates, so unit tests become a target.
PROGRAMS = {
    "crypto": ["crypto_units", "crypto"],
    "ceremony": ["ceremonies"],
    "types": ["types_units", "types", "orders"],
    "board": ["lasting"],
    "control": ["control"],
    "node": ["node_units"],
}
# Schemes without mutants.
SKIPPED = re.compile(r"^(voprf|stream|envelope|answer|dealing)")


@dataclass
class Test:
    name: str
    command: list[str]
    crate: str

    def run(self, variables: dict[str, str], limit: int) -> tuple[bool, float]:
        """Returns whether the test passes, and its seconds of CPU."""
        before = sum(os.times()[2:4])
        result = subprocess.run(
            self.command,
            cwd=COPY / "mutated" / f"quorate-{self.crate}",
            env=os.environ | variables | {"RUST_BACKTRACE": "0", "PROPTEST_MAX_SHRINK_ITERS": "0"},
            capture_output=True,
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CPU, (limit, limit)),
        )
        return result.returncode == 0, sum(os.times()[2:4]) - before


def choose(mutants: list[plant.Mutant], areas: list[str]) -> dict[int, plant.Mutant]:
    """An area is the start of names. With `=N` it is a sample, which edits hardly change."""
    chosen: dict[int, plant.Mutant] = {}
    for area in areas:
        prefix, _, size = area.partition("=")
        numbered = [entry for entry in enumerate(mutants) if entry[1].name.startswith(prefix)]
        if not numbered:
            sys.exit(f"no mutant's name begins with {prefix}")
        numbered.sort(key=lambda entry: hashlib.sha256(entry[1].name.encode()).digest())
        chosen |= numbered[: int(size or len(numbered))]
        print(f"{area}: of {len(numbered)} mutants", flush=True)
    return dict(sorted(chosen.items()))


def copy_source(mutants: dict[int, plant.Mutant]) -> None:
    """Writes only what has changed, so that a new test compiles no library."""
    listed = subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, text=True)
    files = {name: (ROOT / name).read_bytes() for name in listed.splitlines() if (ROOT / name).is_file()}
    for name in {mutant.file for mutant in mutants.values()}:
        switch = "crate::mutant::on" if "quorate-crypto" in name else "quorate_crypto::mutant::on"
        numbered = [(number, mutant) for number, mutant in mutants.items() if mutant.file == name]
        files[name] = plant.planted(files[name], numbered, switch).encode()
    files["crates/quorate-crypto/src/mutant.rs"] = files["tests/mutation/mutants/switch.rs"]
    files["crates/quorate-crypto/src/lib.rs"] += b"pub mod mutant;\n"
    for crate in ("crypto", "types", "node"):
        target = f'\n[[test]]\nname = "{crate}_units"\npath = "src/lib.rs"\n'
        files[f"crates/quorate-{crate}/Cargo.toml"] += target.encode()
    # As for the planted bugs: under another path, no artifact replaces a real one.
    files["Cargo.toml"] = files["Cargo.toml"].replace(b'"crates/', b'"mutated/')
    # Only the model, which is left out, needs the optimisation.
    files["Cargo.toml"] = re.sub(rb"quorate-ceremony = \{ opt-level.*", b"", files["Cargo.toml"])
    for name, content in files.items():
        path = COPY / re.sub("^crates/", "mutated/", name)
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
    for name in (name for name in listed.splitlines() if (ROOT / name).is_dir()):
        link = COPY / re.sub("^crates/", "mutated/", name)
        if not link.is_symlink():
            link.symlink_to((ROOT / name).readlink())


def build(crates: set[str]) -> list[Test]:
    programs = {program: crate for crate in crates for program in PROGRAMS[crate]}
    command = [
        "cargo",
        "test",
        "--workspace",
        "--locked",
        "--no-run",
        f"--target-dir={ROOT / 'target'}",
    ]
    command += ["--message-format=json", *(f"--test={program}" for program in programs)]
    result = subprocess.run(command, cwd=COPY, stdout=subprocess.PIPE, text=True)
    tests = []
    for message in map(json.loads, result.stdout.splitlines()):
        if message.get("message", {}).get("level") == "error":
            print(message["message"]["rendered"], file=sys.stderr)
        if (path := message.get("executable")) and (program := message["target"]["name"]) in programs:
            names = re.findall(r"(.*): test", subprocess.check_output([path, "--list"], text=True))
            names = [name for name in names if programs[program] != "crypto" or not SKIPPED.search(name)]
            tiers = read_tiers(Path(path))
            names = [name for name in names if tiers.get(name) in (None, "ci")]
            exact = [path, "--include-ignored", "--exact"]
            tests += [Test(f"{program} {name}", [*exact, name], programs[program]) for name in names]
    result.check_returncode()
    return tests


def reach(test: Test, slow: int) -> tuple[float, list[int]] | None:
    """Runs a test without mutants. If it passes, returns its seconds and the mutants that it could notice."""
    record = WORK / "reached"
    record.write_text("")
    passes, seconds = test.run({"QUORATE_REACHED": str(record)}, slow)
    if passes:
        return seconds, [int(line) for line in record.read_text().split()]
    is_slow = seconds > slow - 0.5
    print(f"left out, {'slow' if is_slow else 'FAILS'}: {test.name}", flush=True)
    return (seconds, []) if is_slow else None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "areas",
        nargs="*",
        default=list(PROGRAMS),
        help="as `node/access` or `control=200`",
    )
    parser.add_argument("--tests", default="", help="run only the tests that match this expression")
    parser.add_argument(
        "--slow",
        type=int,
        default=4,
        help="leave out the tests that need more CPU time",
    )
    parser.add_argument(
        "--iterate",
        action="store_true",
        help="keep the last results, and run only new tests",
    )
    parser.add_argument("--seconds", type=float, default=10, help="the most CPU time for one mutant")
    options = parser.parse_args()

    mutants = choose(plant.mutants(ROOT), options.areas)
    names = [mutant.name for mutant in mutants.values()]
    saved = WORK / "results.json"
    state = {"mutants": names, "reach": {}, "caught": {}, "tried": {}}
    if options.iterate:
        state = json.loads(saved.read_text())
        if state["mutants"] != names:
            sys.exit("the verifying code has changed: run without --iterate")
    else:
        shutil.rmtree(WORK, ignore_errors=True)
    copy_source(mutants)
    saved.write_text(json.dumps(state))
    tests = build({name.split("/")[0] for name in names})
    tests = [test for test in tests if re.search(options.tests, test.name)]
    for test in (test for test in tests if test.name not in state["reach"]):
        if found := reach(test, options.slow):
            state["reach"][test.name] = found
    tests = [test for test in tests if test.name in state["reach"]]
    saved.write_text(json.dumps(state))
    tests.sort(key=lambda test: state["reach"][test.name][0])

    explained = set((ROOT / "tests/mutation/mutants/survivors.txt").read_text().splitlines())
    missed = 0
    for number, mutant in mutants.items():
        tried, spent = state["tried"].setdefault(str(number), []), 0.0
        for test in tests:
            if str(number) in state["caught"] or spent > options.seconds or mutant.name in explained:
                break
            if number in state["reach"][test.name][1] and test.name not in tried:
                passes, seconds = test.run({"QUORATE_MUTANT": str(number)}, 2 * options.slow)
                tried.append(test.name)
                spent += seconds
                if not passes:
                    state["caught"][str(number)] = test.name
        if str(number) not in state["caught"] and mutant.name not in explained:
            missed += 1
            print(
                f"{mutant.name}  (line {mutant.node.start_point.row + 1}, {len(tried)} tests)",
                flush=True,
            )
    saved.write_text(json.dumps(state))
    caught = len(state["caught"])
    print(f"{len(names)} mutants: {caught} caught, {len(names) - caught - missed} explained, {missed} missed")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
