//! The credentials that callers sign with, in the format of `~/.aws/credentials`.

use crate::base::secrets_equal;
use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use quorate_sdk::{SecretBytes, types::PartyName};
use rand::Rng;
use zeroize::Zeroizing;

/// An access key with the name under which the nodes log its uses.
#[derive(Default)]
pub(crate) struct Credential {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) secret: Zeroizing<String>,
}

impl Credential {
    /// Draws a credential that meets the rules of the XKS specification, appendix A.
    pub(crate) fn generate(name: &PartyName) -> Self {
        const ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
        let mut rng = rand::rng();
        // 32 divides 2^32, so the remainder has no bias.
        let id = (0..26).map(|_| char::from(ALPHABET[rng.next_u32() as usize % 32])).collect();
        // This gives 43 characters, the shortest secret that AWS accepts.
        let secret = STANDARD_NO_PAD.encode(SecretBytes::<32>::random(&mut rng).expose());
        Self { name: name.to_string(), id, secret: Zeroizing::new(secret) }
    }

    /// Returns the credential as a section of the file.
    pub(crate) fn section(&self) -> Zeroizing<String> {
        let public = format!("[{}]\n{ID} = {}\n{SECRET} = ", self.name, self.id);
        // `concat` allocates once. `format!` could grow its buffer and leave a copy of the secret.
        Zeroizing::new([public.as_str(), &self.secret, "\n"].concat())
    }

    fn check(&self) -> Result<(), String> {
        let name = &self.name;
        if self.id.is_empty() || !self.id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(format!("[{name}] needs an {ID} of letters and digits"));
        }
        // One captured signature is enough to guess a short secret offline.
        if self.secret.len() < MIN_SECRET {
            return Err(format!("[{name}] needs an {SECRET} of at least {MIN_SECRET} characters"));
        }
        Ok(())
    }
}

/// The credentials of one file.
#[derive(Default)]
pub(crate) struct Credentials(Vec<Credential>);

impl Credentials {
    /// Parses a file. An empty one is valid, so that removing the last credential revokes it.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut credentials = Self(Vec::new());
        for (number, line) in (1..).zip(text.lines()) {
            credentials.read_line(line.trim()).map_err(|rule| format!("line {number}: {rule}"))?;
        }
        credentials.drop_empty_sections();
        for (position, credential) in credentials.0.iter().enumerate() {
            credential.check()?;
            // Requests name only the id, so the second credential could never be used.
            if credentials.0[..position].iter().any(|earlier| earlier.id == credential.id) {
                return Err(format!("[{}] repeats the {ID} of another section", credential.name));
            }
        }
        Ok(credentials)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn by_id(&self, id: &str) -> Option<&Credential> {
        self.0.iter().find(|credential| secrets_equal(credential.id.as_bytes(), id.as_bytes()))
    }

    pub(crate) fn by_name(&self, name: &str) -> Option<&Credential> {
        self.0.iter().find(|credential| credential.name == name)
    }

    /// Applies one line. The error quotes no part of it, since any part may be a misplaced secret.
    fn read_line(&mut self, line: &str) -> Result<(), String> {
        if line.is_empty() || line.starts_with(['#', ';']) {
            return Ok(());
        }
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            return self.begin_section(name.trim());
        }
        let credential = self.0.last_mut().ok_or("expected a name such as [default]")?;
        let (field, value) = match line.split_once('=').map(|(name, value)| (name.trim(), value)) {
            Some((ID, value)) => (&mut credential.id, value),
            Some((SECRET, value)) => (&mut *credential.secret, value),
            // Clients that share the file read it.
            Some(("region", _)) => return Ok(()),
            _ => return Err(format!("expected `{ID} = …` or `{SECRET} = …`")),
        };
        if !field.is_empty() {
            return Err("the section has this field already; give each credential its own".into());
        }
        // AWS's clients disagree on whether these belong to the value.
        if value.trim().contains([' ', '\t', '"', '\'']) {
            return Err("write the value without quotes, spaces or a comment".into());
        }
        value.trim().clone_into(field);
        Ok(())
    }

    /// Deleting a credential's two lines revokes it, even if its heading stays.
    fn drop_empty_sections(&mut self) {
        self.0.retain(|credential| !credential.id.is_empty() || !credential.secret.is_empty());
    }

    fn begin_section(&mut self, name: &str) -> Result<(), String> {
        name.parse::<PartyName>().map_err(|_| "a name has 1 to 64 letters, digits and ._-")?;
        // A new credential may take the name of an emptied section.
        self.drop_empty_sections();
        if self.by_name(name).is_some() {
            return Err("an earlier section has the same name".into());
        }
        if self.0.len() == MAX_CREDENTIALS {
            return Err(format!("a file has at most {MAX_CREDENTIALS} credentials"));
        }
        self.0.push(Credential { name: name.to_owned(), ..Credential::default() });
        Ok(())
    }
}

const ID: &str = "aws_access_key_id";
const SECRET: &str = "aws_secret_access_key";
/// The shortest secret, in bytes. Those of AWS itself have 40.
const MIN_SECRET: usize = 32;
/// The most credentials in a file. Each request searches them in turn.
const MAX_CREDENTIALS: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutation::text_mutants;

    #[test]
    fn generated_credentials_are_read_back() {
        let pair = ["old", "new"].map(|name| Credential::generate(&name.parse().unwrap()));
        let text = format!("# comment\n{}\n{}", *pair[0].section(), *pair[1].section());
        let credentials = Credentials::parse(&text.replace('\n', "\r\n")).unwrap();
        for generated in pair {
            let found = credentials.by_id(&generated.id).unwrap();
            assert_eq!((&found.name, &found.secret), (&generated.name, &generated.secret));
        }
        assert!(credentials.by_id("").is_none());
    }

    #[test]
    fn mistakes_are_named_without_the_secret() {
        let secret = "hunter2".repeat(6);
        let fields = format!("{ID} = A\n{SECRET} = {secret}\n");
        for (text, cause) in [
            (format!("[a]\n{SECRET} = {secret} # prod"), "line 2: write the value without"),
            (fields.clone(), "line 1: expected a name"),
            (format!("[a]\n{secret}="), "line 2: expected `aws_"),
            (format!("[a]\n{fields}{fields}"), "line 4: the section has"),
            (format!("[a]\n{fields}[a]"), "same name"),
            (format!("[a]\n{fields}[b]\n{fields}"), "[b] repeats"),
            (format!("[a]\n{ID} = A\n{SECRET} = hunter2"), "at least 32"),
            (format!("[a]\n{SECRET} = {secret}"), "letters and digits"),
        ] {
            let error = Credentials::parse(&text).err().unwrap();
            assert!(error.contains(cause) && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn an_emptied_section_is_no_credential() {
        assert!(Credentials::parse("[old]\n[old]\n").unwrap().is_empty());
    }

    #[test]
    fn mutated_files_yield_only_whole_credentials() {
        let valid = format!("[a]\n{ID} = A\n{SECRET} = {}\n[b]\n", "hunter2/".repeat(4));
        for text in text_mutants(&valid) {
            match Credentials::parse(&text) {
                Ok(file) => {
                    assert!(file.0.iter().all(|one| !one.id.is_empty() && one.secret.len() >= 32))
                }
                Err(error) => assert!(!error.contains("hunter2"), "{error}"),
            }
        }
    }
}
