//! Replays the files of `steps/`, which random lives seldom reach. Most have once shown a fault.

mod authority;
mod lifecycle;
mod membership;
mod plans;
mod recovery;
mod shares;
mod upgrades;

use crate::{generator, model, run};
use std::{fs, path::PathBuf};

/// A file that two tests name has probably replaced another.
#[test]
fn each_file_has_one_test() {
    let subjects = fs::read_dir(kept_steps().with_file_name("kept")).unwrap();
    let tests: String =
        subjects.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    for file in fs::read_dir(kept_steps()).unwrap() {
        let file = file.unwrap().path();
        let call = format!("passes({:?})", file.file_stem().unwrap().to_str().unwrap());
        assert_eq!(tests.matches(&call).count(), 1, "{call}");
    }
}

#[test]
fn kept_steps_are_possible() {
    for file in fs::read_dir(kept_steps()).unwrap() {
        let (file, mut model) = (file.unwrap().path(), model::Model::new());
        for line in run::read(&file) {
            let step = generator::parse(&line, &model);
            model.simulate(step.unwrap_or_else(|| panic!("{}: {line}", file.display())));
        }
    }
}

fn passes(name: &str) {
    run::replay(&kept_steps().join(format!("{name}.steps")), 0);
}

fn kept_steps() -> PathBuf {
    quorate_tests::repository().join("tests/life/steps")
}
