"""Copies keys and secrets from a KMIP server to `quorate-gateway kmip`, with identifiers and attributes.

    python kmip_import.py CONFIG SOURCE TARGET [IDENTIFIER ...]

SOURCE and TARGET are sections of PyKMIP's configuration file. Without identifiers, every object that the
source locates is copied. An interrupted run can be repeated.
"""

import sys
from typing import Any

from kmip.core.enums import AttributeType, ResultStatus, RevocationReasonCode, State
from kmip.core.objects import TemplateAttribute
from kmip.core.primitives import Struct, TextString
from kmip.pie.client import ProxyKmipClient

# The attributes by which applications find their keys, besides the custom ones.
COPIED = {"Name", "Object Group", "Cryptographic Usage Mask", "Application Specific Information"}
# Without these dates, a copy would serve outside the time that its owner has set.
COPIED |= {"Process Start Date", "Protect Stop Date"}
# The dates of the changes that a key still has before it. `copy_state` repeats those that have passed.
SCHEDULED = {State.PRE_ACTIVE: {"Activation Date", "Deactivation Date"}, State.ACTIVE: {"Deactivation Date"}}


def repair_padding(item: object) -> None:
    """PyKMIP would append eight stray bytes to a text that it has read, if that needs no padding."""
    if isinstance(item, TextString):
        item.padding_length %= 8
    elif isinstance(item, Struct):
        for field in vars(item).values():
            repair_padding(field)


def register(source: ProxyKmipClient, target: ProxyKmipClient, identifier: str) -> None:
    secret = source.get(identifier)
    copied = COPIED | SCHEDULED.get(read(source, identifier, "State"), set())
    names = [name for name in source.get_attribute_list(identifier) if name in copied or name[:2] == "x-"]
    # An empty list would ask for all attributes.
    attributes = source.get_attributes(identifier, names)[1] if names else []
    for attribute in attributes:
        repair_padding(attribute)
    attributes.append(target.attribute_factory.create_attribute(AttributeType.UNIQUE_IDENTIFIER, identifier))
    template = TemplateAttribute(attributes=attributes)
    result = target.proxy.register(secret.object_type, template, target.object_factory.convert(secret))
    if result.result_status.value != ResultStatus.SUCCESS:
        sys.exit(f"{identifier}: {result.result_message.value}")


def read(server: ProxyKmipClient, identifier: str, name: str) -> Any:
    _, [attribute] = server.get_attributes(identifier, [name])
    return attribute.attribute_value.value


def copy_state(source: ProxyKmipClient, target: ProxyKmipClient, identifier: str) -> None:
    wanted = read(source, identifier, "State")
    if wanted in (State.ACTIVE, State.DEACTIVATED) and read(target, identifier, "State") == State.PRE_ACTIVE:
        target.activate(identifier)
    actual = read(target, identifier, "State")
    if wanted == State.DEACTIVATED and actual == State.ACTIVE:
        target.revoke(RevocationReasonCode.UNSPECIFIED, identifier)
    if wanted == State.COMPROMISED and actual != wanted:
        target.revoke(RevocationReasonCode.KEY_COMPROMISE, identifier)


def main(config: str, source_section: str, target_section: str, *identifiers: str) -> None:
    with (
        ProxyKmipClient(config_file=config, config=source_section) as source,
        ProxyKmipClient(config_file=config, config=target_section) as target,
    ):
        present = set(target.locate())
        # Locate lists the newest first. The target will do the same if the oldest arrives first.
        chosen = identifiers or reversed(source.locate())
        for identifier in sorted(chosen, key=lambda key: read(source, key, "Initial Date")):
            if identifier not in present:
                register(source, target, identifier)
            if target.get(identifier).value != source.get(identifier).value:
                sys.exit(f"{identifier}: the target has another key with this identifier")
            copy_state(source, target, identifier)
            print(identifier)


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
