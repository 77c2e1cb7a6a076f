//! Compiles the doors' proto files with protox, so that no `protoc` is needed.
//!
//! `proto` is a link to the repository's folder; `cargo package` copies the files behind it.

use protox::{
    Compiler,
    prost_reflect::{FieldDescriptor, Kind},
};
use std::{env, error::Error, fs, path::PathBuf};

/// Our own API, which is served as JSON too.
const API: &str = "quorate/gateway/v1/gateway.proto";
/// The protocols of other systems.
const FOREIGN: &[&str] = &["kubernetes/kms/v2/kms.proto"];
/// The fields that JSON must have, because a call would succeed on zero bytes in their place.
const PAYLOADS: &[&str] = &["plaintext", "message"];

fn main() -> Result<(), Box<dyn Error>> {
    compile_api()?;
    for file in FOREIGN {
        let descriptors = parse(file)?.file_descriptor_set();
        let builder = tonic_prost_build::configure().build_client(false);
        builder.bytes(".").skip_debug(["."]).compile_fds(descriptors)?;
    }
    Ok(())
}

fn compile_api() -> Result<(), Box<dyn Error>> {
    let compiler = parse(API)?;
    let for_reflection = PathBuf::from(env::var("OUT_DIR")?).join("quorate.gateway.v1.bin");
    fs::write(for_reflection, compiler.encode_file_descriptor_set())?;

    // Messages carry plaintexts: they get no `Debug`, and `Bytes` can own a buffer that is wiped.
    let mut builder =
        tonic_prost_build::configure().build_client(false).bytes(".").skip_debug(["."]);
    // The JSON mapping of proto3: names in either spelling, and bytes in base64.
    builder = builder.message_attribute(
        ".",
        r#"#[derive(serde::Serialize, serde::Deserialize)]
           #[serde(deny_unknown_fields, rename_all = "camelCase")]"#,
    );
    // These stop keeping items at the limit of a batch.
    for call in ["Encrypt", "Decrypt", "Reencrypt", "GenerateDataKey", "Derive"] {
        let name = format!("{call}EachRequest");
        builder = builder.extern_path(
            format!(".quorate.gateway.v1.{name}"),
            format!("crate::api::items::{name}"),
        );
    }
    for message in compiler.descriptor_pool().all_messages() {
        for field in message.fields() {
            let codec = json_codec(&field);
            let attribute = format!("#[serde(alias = {:?}, {codec})]", field.name());
            builder = builder.field_attribute(format!(".{}", field.full_name()), attribute);
        }
    }
    Ok(builder.compile_fds(compiler.file_descriptor_set())?)
}

/// Returns serde's attributes for a field.
fn json_codec(field: &FieldDescriptor) -> &'static str {
    match field.kind() {
        Kind::Bytes if field.is_list() => r#"default, with = "super::json::bytes_list""#,
        Kind::Bytes if field.supports_presence() => {
            r#"default, skip_serializing_if = "Option::is_none", with = "super::json::optional_bytes""#
        }
        Kind::Bytes if PAYLOADS.contains(&field.name()) => r#"with = "super::json::payload""#,
        Kind::Bytes => r#"default, with = "super::json::bytes""#,
        Kind::Message(_) if field.is_map() => r#"default, deserialize_with = "super::json::map""#,
        Kind::Message(_) if !field.is_list() => {
            r#"default, deserialize_with = "super::json::object""#
        }
        _ => r#"default, deserialize_with = "super::json::nullable""#,
    }
}

fn parse(file: &str) -> Result<Compiler, protox::Error> {
    println!("cargo:rerun-if-changed=proto/{file}");
    let mut compiler = Compiler::new(["proto"])?;
    compiler.include_source_info(true).open_file(file)?;
    Ok(compiler)
}
