//! The survey at a node: report the epochs of a key version, and change nothing.

use crate::{
    Fault,
    member::Done,
    message::{SurveyAnswer, SurveyRequest, survey_bundle_fits},
    state::{Attempt, VersionState},
};
use quorate_types::Format;

pub(crate) fn survey(state: &VersionState, request: &SurveyRequest) -> Result<Done, Fault> {
    let history = &state.standing;
    // Report only an epoch that a conductor could still finish: a reshare above the current epoch,
    // or a genesis without a record.
    let active = match (&state.attempt, history.highest_active()) {
        (Some(Attempt::Active(_, _, Some(proof))), Some(_)) if request.bundle == 0 => {
            Some((**proof).clone())
        }
        _ if history.in_force.is_none() => history.active.clone(),
        _ => None,
    };
    let answer = SurveyAnswer {
        birth: state.record.clone(),
        newest: state.newest.clone(),
        active,
        noted: history.noted.clone(),
        live: history.live.clone(),
        // An oversized bundle would make the whole answer undecodable.
        bundle: state.bundle.clone().filter(|b| request.bundle != 0 && survey_bundle_fits(b)),
    };
    // The node signs nothing here, so there is nothing to audit.
    Ok(Done { persist: Vec::new(), audit: Vec::new(), send: answer.to_bytes() })
}
