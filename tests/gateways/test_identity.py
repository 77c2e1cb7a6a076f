"""Which claims name a user, and what an edit of a gateway's settings keeps of a provider's keys."""

from __future__ import annotations

import requests

from harness import PATIENCE, Cluster, Launcher, eventually, write_secret
from identity_provider import IdentityProvider
from transit_client import login_flags, start_gateway
from workspace_client import KeyService, provider_entry

SSO = IdentityProvider("https://sso.test", "quorate")
ADA = "ada@sso.test"


class Logins:
    """A Transit gateway with one login, whose file a test edits."""

    def __init__(self, launch: Launcher, source: str, **roles: str) -> None:
        flags = login_flags(launch, self.text(source, roles))
        self.file = flags[1]
        self.url = start_gateway(launch, *flags).url

    @staticmethod
    def text(source: str, roles: dict[str, str]) -> str:
        return f'[[login]]\nmethod = "jwt"\nissuer = "{SSO.issuer}"\n{source}\n' + "".join(
            f'[[login.role]]\nname = "{name}"\naudience = "quorate"\n{terms}\n'
            for name, terms in roles.items()
        )

    def edit(self, source: str, **roles: str) -> None:
        write_secret(self.file, self.text(source, roles))

    def login(self, role: str, **claims: object) -> requests.Response:
        body = {"role": role, "jwt": SSO.token(sub="7", email=ADA, **claims)}
        return requests.post(f"{self.url}/v1/auth/jwt/login", json=body, timeout=PATIENCE)


def test_unverified_address_logs_nobody_in(launch: Launcher) -> None:
    logins = Logins(
        launch,
        f'keys_file = "{SSO.keys_file(launch.path)}"',
        listed=f'claims = {{ email = "{ADA}" }}',
        named='claims = { sub = "7" }\nname_claim = "/email"',
        other='claims = { sub = "7" }',
    )
    for role in ("listed", "named"):
        assert logins.login(role).ok and logins.login(role, email_verified="true").ok
        assert logins.login(role, email_verified=1).ok
        for flag in (False, "False", 0, "0", "no"):
            refused = logins.login(role, email_verified=flag)
            assert not refused.ok and "`email_verified` is false" in refused.text
    assert logins.login("other", email_verified=False).ok


def test_edit_of_logins_keeps_the_keys_of_an_unchanged_source(launch: Launcher) -> None:
    terms = 'claims = { sub = "7" }'
    with SSO.serving() as url:
        logins = Logins(launch, f'keys_url = "{url}/keys"', first=terms)
        assert logins.login("first").ok
    logins.edit(f'keys_url = "{url}/keys"', second=terms)
    eventually(lambda: logins.login("second").ok)
    logins.edit(f'keys_url = "{url}/other"', second=terms)
    eventually(lambda: "cannot fetch the keys" in logins.login("second").text)


def test_edit_of_the_access_file_keeps_keys(cluster: Cluster, launch: Launcher) -> None:
    def wraps(email: str) -> bool:
        return door.attempt("wrap", authentication=SSO.token(email=email), google={"email": email}).ok

    with SSO.serving() as url:
        entry = provider_entry("identity_provider", SSO, launch.path, domains=["old.test"], keys_url=url)
        door = KeyService(launch, cluster.create_key("wrap"), extra=entry)
        assert wraps("ada@old.test")
    write_secret(door.access, door.access.read_text().replace("old.test", "new.test"))
    eventually(lambda: wraps("ada@new.test"))
