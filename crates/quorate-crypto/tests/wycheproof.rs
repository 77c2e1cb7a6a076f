//! Project Wycheproof's Ed25519 and ECDSA cases against the verifiers that users' signatures meet.

use quorate_crypto::{
    ecdsa::{self, CurvePoint, Signature, SignatureError},
    frost::verify,
};
use serde_json::Value;
use wycheproof::{
    TestResult,
    ecdsa::{TestName, TestSet},
};

fn bytes(case: &Value, what: &str) -> Vec<u8> {
    hex::decode(case[what].as_str().unwrap()).unwrap()
}

#[test]
fn all_wycheproof_ed25519_cases_pass() {
    let file: Value = serde_json::from_str(include_str!("wycheproof/ed25519.json")).unwrap();
    let cases = file["tests"].as_array().unwrap();
    let (mut valid, mut invalid) = (0, 0);
    for case in cases {
        let key = bytes(case, "key").try_into().unwrap();
        let holds = <[u8; 64]>::try_from(bytes(case, "sig"))
            .is_ok_and(|signature| verify(&key, &bytes(case, "msg"), &signature).is_ok());
        let expected = case["result"] == "valid";
        assert_eq!(holds, expected, "case {}: {}", case["id"], case["comment"]);
        *(if expected { &mut valid } else { &mut invalid }) += 1;
    }
    assert_eq!((valid, invalid), (88, 63), "all cases are here");
}

#[test]
fn all_wycheproof_ecdsa_cases_pass() {
    let counts = [
        check_ecdsa(TestName::EcdsaSecp256r1Sha256, Signature::from_der),
        check_ecdsa(TestName::EcdsaSecp256k1Sha256, Signature::from_der),
        check_ecdsa(TestName::EcdsaSecp256r1Sha256P1363, Signature::from_bytes),
        check_ecdsa(TestName::EcdsaSecp256k1Sha256P1363, Signature::from_bytes),
    ];
    assert_eq!(counts, [484, 476, 262, 252], "all cases are here");
}

fn check_ecdsa(name: TestName, decode: fn(&[u8]) -> Result<Signature, SignatureError>) -> usize {
    let mut count = 0;
    for group in TestSet::load(name).unwrap().test_groups {
        let key = CurvePoint::from_spki_der(&group.der).unwrap();
        for case in group.tests {
            let verdict =
                decode(&case.sig).and_then(|signature| ecdsa::verify(&key, &case.msg, &signature));
            assert_eq!(
                verdict.is_ok(),
                case.result == TestResult::Valid,
                "{name:?} {}",
                case.tc_id
            );
            count += 1;
        }
    }
    count
}
