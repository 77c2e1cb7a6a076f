"""A certificate authority for tests of TLS."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness import Argument, write_secret


class Authority:
    """Writes its own certificate to `folder/NAME.pem`, and those that it issues beside it."""

    def __init__(self, folder: Path, name: str = "ca") -> None:
        self.name = name
        self._key = ec.generate_private_key(ec.SECP256R1())
        certificate = self._sign(name, self._key.public_key(), x509.BasicConstraints(ca=True, path_length=0))
        self.path = write_secret(folder / f"{name}.pem", certificate)

    def issue(self, name: str, *dns_names: str, days: int = 1, age: int = 1) -> Path:
        """Returns a file with a new key and its certificate, for this common name and for 127.0.0.1."""
        key = ec.generate_private_key(ec.SECP256R1())
        address = x509.SubjectAlternativeName(
            [x509.IPAddress(ip_address("127.0.0.1")), *map(x509.DNSName, dns_names)]
        )
        pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        certificate = self._sign(name, key.public_key(), address, days, age)
        return write_secret(self.path.with_stem(f"{self.name}-{name}"), pem + certificate)

    def issue_nameless(self, name: str, days: int = 1) -> Path:
        """Returns a file with a new key, and a certificate that names no host."""
        key = ec.generate_private_key(ec.SECP256R1())
        pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        certificate = self._sign(name, key.public_key(), x509.BasicConstraints(False, None), days, age=2)
        return write_secret(self.path.with_stem(f"{self.name}-{name}"), pem + certificate)

    def certify(self, name: str, key: PublicKeyTypes, days: int = 1, age: int = 1) -> bytes:
        """Returns the chain of somebody else's key, for 127.0.0.1."""
        address = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
        return self._sign(name, key, address, days, age) + self.path.read_bytes()

    def mutual_tls(self) -> tuple[Argument, ...]:
        """Returns the flags of a gateway that accepts this authority's clients."""
        server = self.issue("server")
        return ("--tls-cert", server, "--tls-key", server, "--tls-client-ca", self.path)

    def _sign(
        self, name: str, key: PublicKeyTypes, extension: x509.ExtensionType, days: int = 1, age: int = 1
    ) -> bytes:
        """Returns a certificate that began `age` days ago, and ends in `days`."""
        now = datetime.now(UTC)
        return (
            x509.CertificateBuilder()
            .issuer_name(x509.Name.from_rfc4514_string(f"CN={self.name},O=Tests"))
            .subject_name(x509.Name.from_rfc4514_string(f"CN={name},O=Tests"))
            .public_key(key)
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - timedelta(age))
            .not_valid_after(now + timedelta(days))
            .add_extension(extension, critical=True)
            .sign(self._key, SHA256())
            .public_bytes(Encoding.PEM)
        )
