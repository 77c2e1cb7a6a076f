//! The claims that describe the purpose of a signature to the nodes.
//!
//! With them, a grant can permit commits and forbid logins. No data can belong to two formats: a
//! file signature begins with a magic word that is too large for a length, and after the first
//! string a login has the byte 50 where a certificate has the high byte of a short length.

use super::wire::Reader;

type Claims = Vec<(&'static str, String)>;

/// Describes the data that a caller wants signed.
pub(super) fn claims(data: &[u8]) -> Claims {
    // Unknown data gets a purpose too, which a grant for a known purpose does not match.
    file_signature(data)
        .or_else(|| login(data))
        .or_else(|| certificate(data))
        .unwrap_or_else(|| vec![(PURPOSE, "other".into())])
}

/// Parses the data of `ssh-keygen -Y sign` (OpenSSH's PROTOCOL.sshsig).
fn file_signature(data: &[u8]) -> Option<Claims> {
    let namespace = text(&mut Reader(data.strip_prefix(b"SSHSIG")?))?;
    Some(vec![(PURPOSE, "signature".into()), ("ssh.namespace", namespace)])
}

/// Parses the data of public key authentication (RFC 4252, section 7).
fn login(data: &[u8]) -> Option<Claims> {
    let mut reader = Reader(data);
    let _session_id = reader.string()?;
    if reader.array()? != [USERAUTH_REQUEST] {
        return None;
    }
    Some(vec![(PURPOSE, "login".into()), ("ssh.user", text(&mut reader)?)])
}

/// Parses a certificate up to its principals (OpenSSH's PROTOCOL.certkeys).
fn certificate(data: &[u8]) -> Option<Claims> {
    let mut reader = Reader(data);
    // The certified key precedes the fields of interest. Its type says how many strings it has.
    let key_fields = match text(&mut reader)?.strip_suffix("-cert-v01@openssh.com")? {
        "ssh-ed25519" => 1,
        "ssh-rsa" | "sk-ssh-ed25519" => 2,
        "ecdsa-sha2-nistp256" | "ecdsa-sha2-nistp384" | "ecdsa-sha2-nistp521" => 2,
        "sk-ecdsa-sha2-nistp256" => 3,
        _ => return None,
    };
    let _nonce = reader.string()?;
    for _ in 0..key_fields {
        reader.string()?;
    }
    // After the key come the serial number, the type, the key id and the principals.
    let serial = u64::from_be_bytes(reader.array()?);
    let purpose = match u32::from_be_bytes(reader.array()?) {
        1 => "user-certificate",
        2 => "host-certificate",
        _ => return None,
    };
    Some(vec![
        (PURPOSE, purpose.into()),
        ("ssh.serial", serial.to_string()),
        ("ssh.key-id", text(&mut reader)?),
        ("ssh.principals", principals(Reader(reader.string()?))?),
    ])
}

fn principals(mut reader: Reader<'_>) -> Option<String> {
    let mut names = Vec::new();
    while !reader.0.is_empty() {
        // A comma inside a name would make two different lists look the same.
        names.push(text(&mut reader).filter(|name| !name.contains(','))?);
    }
    Some(names.join(","))
}

fn text(reader: &mut Reader<'_>) -> Option<String> {
    String::from_utf8(reader.string()?.to_vec()).ok()
}

const PURPOSE: &str = "ssh.purpose";
const USERAUTH_REQUEST: u8 = 50;

#[cfg(test)]
mod tests {
    use super::{super::wire::string, *};
    use proptest::{prelude::*, test_runner::RngSeed};

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn login_cannot_pose_as_another_purpose(
            session in r"SSHSIG|ssh-ed25519-cert-v01@openssh\.com|.*",
            user: String,
            rest: Vec<u8>,
        ) {
            let data = [string(session.as_bytes()), vec![50], string(user.as_bytes()), rest].concat();
            prop_assert_eq!(claims(&data), [(PURPOSE, "login".into()), ("ssh.user", user)]);
        }

        #[test]
        fn damaged_certificates_count_as_other_data(rest: Vec<u8>) {
            let data = [string(b"ssh-rsa-cert-v01@openssh.com"), rest].concat();
            prop_assert_eq!(claims(&data), [(PURPOSE, "other".into())]);
        }
    }

    #[test]
    fn mutated_certificates_claim_only_their_own_text() {
        let head =
            [&b"ssh-ed25519-cert-v01@openssh.com"[..], b"nonce", b"key"].map(string).concat();
        let valid =
            [head, vec![0; 11], vec![1], string(b"laptop"), string(&string(b"ann"))].concat();
        assert_eq!(claims(&valid)[3], ("ssh.principals", "ann".into()));
        for data in crate::mutation::mutants(&valid) {
            let text = String::from_utf8_lossy(&data);
            // Purpose and serial number come first.
            for (_, value) in claims(&data).iter().skip(2) {
                assert!(value.split(',').all(|part| text.contains(part)));
            }
        }
    }
}
