//! The tags that this server uses (KMIP 1.4, section 9.1.3.1, and the additions of 2.0).

use serde::{Deserialize, Serialize};
use std::fmt;

/// The three bytes that say what an item means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tag(pub(super) u32);

impl Tag {
    /// Finds a tag by its name in the specification, by which KMIP 1 refers to attributes.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        NAMES.iter().find(|(_, known)| *known == name).map(|(tag, _)| *tag)
    }
}

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match NAMES.iter().find(|(tag, _)| tag == self) {
            Some((_, name)) => f.write_str(name),
            None => write!(f, "{:#x}", self.0),
        }
    }
}

macro_rules! tags {
    ($($code:literal $constant:ident $name:literal)*) => {
        $(pub(super) const $constant: Tag = Tag($code);)*
        const NAMES: &[(Tag, &str)] = &[$(($constant, $name)),*];
    };
}

tags! {
    0x420001 ACTIVATION_DATE "Activation Date"
    0x420004 APPLICATION_SPECIFIC_INFORMATION "Application Specific Information"
    0x420008 ATTRIBUTE "Attribute"
    0x420009 ATTRIBUTE_INDEX "Attribute Index"
    0x42000a ATTRIBUTE_NAME "Attribute Name"
    0x42000b ATTRIBUTE_VALUE "Attribute Value"
    0x42000d BATCH_COUNT "Batch Count"
    0x42000e BATCH_ERROR_CONTINUATION_OPTION "Batch Error Continuation Option"
    0x42000f BATCH_ITEM "Batch Item"
    0x420011 BLOCK_CIPHER_MODE "Block Cipher Mode"
    0x420020 COMPROMISE_DATE "Compromise Date"
    0x420021 COMPROMISE_OCCURRENCE_DATE "Compromise Occurrence Date"
    0x420022 CONTACT_INFORMATION "Contact Information"
    0x420026 CRITICALITY_INDICATOR "Criticality Indicator"
    0x420028 CRYPTOGRAPHIC_ALGORITHM "Cryptographic Algorithm"
    0x42002a CRYPTOGRAPHIC_LENGTH "Cryptographic Length"
    0x42002b CRYPTOGRAPHIC_PARAMETERS "Cryptographic Parameters"
    0x42002c CRYPTOGRAPHIC_USAGE_MASK "Cryptographic Usage Mask"
    0x42002f DEACTIVATION_DATE "Deactivation Date"
    0x420033 DESTROY_DATE "Destroy Date"
    0x420039 INITIAL_DATE "Initial Date"
    0x42003d IV_COUNTER_NONCE "IV/Counter/Nonce"
    0x420040 KEY_BLOCK "Key Block"
    0x420042 KEY_FORMAT_TYPE "Key Format Type"
    0x420043 KEY_MATERIAL "Key Material"
    0x420045 KEY_VALUE "Key Value"
    0x420046 KEY_WRAPPING_DATA "Key Wrapping Data"
    0x420047 KEY_WRAPPING_SPECIFICATION "Key Wrapping Specification"
    0x420048 LAST_CHANGE_DATE "Last Change Date"
    0x42004a LINK "Link"
    0x42004f MAXIMUM_ITEMS "Maximum Items"
    0x420050 MAXIMUM_RESPONSE_SIZE "Maximum Response Size"
    0x420051 MESSAGE_EXTENSION "Message Extension"
    0x420053 NAME "Name"
    0x420056 OBJECT_GROUP "Object Group"
    0x420057 OBJECT_TYPE "Object Type"
    0x42005c OPERATION "Operation"
    0x42005d OPERATION_POLICY_NAME "Operation Policy Name"
    0x42005f PADDING_METHOD "Padding Method"
    0x420067 PROCESS_START_DATE "Process Start Date"
    0x420068 PROTECT_STOP_DATE "Protect Stop Date"
    0x420069 PROTOCOL_VERSION "Protocol Version"
    0x42006a PROTOCOL_VERSION_MAJOR "Protocol Version Major"
    0x42006b PROTOCOL_VERSION_MINOR "Protocol Version Minor"
    0x420074 QUERY_FUNCTION "Query Function"
    0x420077 REQUEST_HEADER "Request Header"
    0x420078 REQUEST_MESSAGE "Request Message"
    0x420079 REQUEST_PAYLOAD "Request Payload"
    0x42007a RESPONSE_HEADER "Response Header"
    0x42007b RESPONSE_MESSAGE "Response Message"
    0x42007c RESPONSE_PAYLOAD "Response Payload"
    0x42007d RESULT_MESSAGE "Result Message"
    0x42007e RESULT_REASON "Result Reason"
    0x42007f RESULT_STATUS "Result Status"
    0x420080 REVOCATION_MESSAGE "Revocation Message"
    0x420081 REVOCATION_REASON "Revocation Reason"
    0x420082 REVOCATION_REASON_CODE "Revocation Reason Code"
    0x420085 SECRET_DATA "Secret Data"
    0x42008d STATE "State"
    0x42008e STORAGE_STATUS_MASK "Storage Status Mask"
    0x42008f SYMMETRIC_KEY "Symmetric Key"
    0x420091 TEMPLATE_ATTRIBUTE "Template Attribute"
    0x420092 TIME_STAMP "Time Stamp"
    0x420093 UNIQUE_BATCH_ITEM_ID "Unique Batch Item ID"
    0x420094 UNIQUE_IDENTIFIER "Unique Identifier"
    0x42009d VENDOR_IDENTIFICATION "Vendor Identification"
    0x4200bc ORIGINAL_CREATION_DATE "Original Creation Date"
    0x4200bf ALTERNATIVE_NAME "Alternative Name"
    0x4200c2 DATA "Data"
    0x4200ce TAG_LENGTH "Tag Length"
    0x4200d4 OFFSET_ITEMS "Offset Items"
    0x4200d6 CORRELATION_VALUE "Correlation Value"
    0x4200d7 INIT_INDICATOR "Init Indicator"
    0x4200fc DESCRIPTION "Description"
    0x4200fd COMMENT "Comment"
    0x4200fe AUTHENTICATED_ENCRYPTION_ADDITIONAL_DATA "Authenticated Encryption Additional Data"
    0x4200ff AUTHENTICATED_ENCRYPTION_TAG "Authenticated Encryption Tag"
    0x420125 ATTRIBUTES "Attributes"
    0x42013b ATTRIBUTE_REFERENCE "Attribute Reference"
    0x42013c CURRENT_ATTRIBUTE "Current Attribute"
    0x42013d NEW_ATTRIBUTE "New Attribute"
}
