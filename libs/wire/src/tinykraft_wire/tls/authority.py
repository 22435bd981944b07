"""A small certificate authority that issues TLS certificates for Kafka brokers and clients as PEM files.

Keys use the curve P-256, which every client accepts and which is generated in under a millisecond. Needs `cryptography`.
"""

import base64
import ipaddress
import os
import re
import textwrap
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

try:
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec
    from cryptography.hazmat.primitives.serialization import pkcs12
    from cryptography.x509.oid import ExtendedKeyUsageOID
except ImportError as error:
    raise ImportError("certificates are made with the library cryptography: pip install cryptography") from error

LOCAL_HOSTS = ("localhost", "127.0.0.1", "::1")
VALID_DAYS = 365
BACKDATED = timedelta(days=1)  # A certificate is valid from a day before it is issued, to allow for clock skew.
_PEM = serialization.Encoding.PEM
# In a PKCS12 store, the encrypted key follows these bytes: the identifier of pkcs8ShroudedKeyBag (RFC 7292) in DER.
_KEY_BAG = bytes.fromhex("060b2a864886f70d010c0a0102")


@dataclass(frozen=True)
class Certificate:
    """The files of an issued certificate. `path` has both key and certificate, as Kafka's PEM key store does."""

    subject: str
    path: Path
    certificate_path: Path
    key_path: Path
    authority_path: Path

    @property
    def settings(self) -> dict[str, str]:
        """The `ssl.*` settings with which a broker or Java client presents this certificate and trusts its authority."""
        return {
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(self.path),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": str(self.authority_path),
        }


class CertificateAuthority:
    """An authority whose certificate is written to `path` in `directory`, and is valid for `days`.

    Its key is new and stays in memory. With `keeps_key` it is stored in the directory and reused, so that earlier certificates
    stay valid. All certificates are valid from `backdated` before they are issued.
    """

    def __init__(
        self,
        directory: str | Path,
        name: str = "tinykraft test CA",
        *,
        days: int = VALID_DAYS,
        keeps_key: bool = False,
        backdated: timedelta = BACKDATED,
    ) -> None:
        self._backdated = backdated
        self.directory = Path(directory).absolute()
        self.directory.mkdir(parents=True, exist_ok=True)
        self.path = self.directory / "ca.crt"
        self._key = _kept_key(self.directory / "ca.key") if keeps_key else ec.generate_private_key(ec.SECP256R1())
        self._name = _common_name(name)
        usage = x509.KeyUsage(
            key_cert_sign=True,
            crl_sign=True,
            digital_signature=False,
            content_commitment=False,
            key_encipherment=False,
            data_encipherment=False,
            key_agreement=False,
            encipher_only=False,
            decipher_only=False,
        )
        builder = self._builder(self._name, self._key, days).add_extension(usage, critical=True)
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        write_private(self.path, builder.sign(self._key, hashes.SHA256()).public_bytes(_PEM))

    def issue(
        self, name: str, hosts: Sequence[str] = LOCAL_HOSTS, *, subject: str = "", days: int = VALID_DAYS, password: str = ""
    ) -> Certificate:
        """Issue a certificate for clients and for servers at `hosts`. Issuing a name again replaces its files.

        `subject` is in RFC 2253 form, and defaults to CN=name. Negative `days` give an expired certificate. `password` encrypts
        the key; give it to the holder as `ssl.key.password`.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        owner = x509.Name.from_rfc4514_string(subject) if subject else _common_name(name)
        uses = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
        builder = self._builder(owner, key, days).add_extension(uses, critical=False)
        if hosts:
            builder = builder.add_extension(x509.SubjectAlternativeName([_host(host) for host in hosts]), critical=False)
        certificate = builder.sign(self._key, hashes.SHA256()).public_bytes(_PEM)
        key_text = _key_text(key, password)
        stem = re.sub(r"[^\w.-]", lambda match: f"%{ord(match[0]):02x}", name)  # Percent-encode what is unsafe in a file name.
        paths = [self.directory / f"{stem}.{ending}" for ending in ("pem", "cert.pem", "key.pem")]
        for path, content in zip(paths, (key_text + certificate, certificate, key_text), strict=True):
            write_private(path, content)
        combined_path, certificate_path, key_path = paths
        return Certificate(owner.rfc4514_string(), combined_path, certificate_path, key_path, self.path)

    def _builder(self, subject: x509.Name, key: ec.EllipticCurvePrivateKey, days: int) -> x509.CertificateBuilder:
        """Start a certificate with the subject and authority key identifiers, which Python requires since 3.13."""
        now = datetime.now(UTC)
        end = now + timedelta(days=days)
        return (
            x509.CertificateBuilder(self._name, subject, key.public_key(), x509.random_serial_number())
            .not_valid_before(min(now, end) - self._backdated)
            .not_valid_after(end)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
        )


def _kept_key(path: Path) -> ec.EllipticCurvePrivateKey:
    """Load the stored key, or generate and store a new one if it is missing or damaged."""
    with suppress(FileNotFoundError, ValueError):
        stored_key = serialization.load_pem_private_key(path.read_bytes(), None)
        if isinstance(stored_key, ec.EllipticCurvePrivateKey):
            path.chmod(0o600)
            return stored_key
    key = ec.generate_private_key(ec.SECP256R1())
    write_private(path, key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
    return key


def _key_text(key: ec.EllipticCurvePrivateKey, password: str) -> bytes:
    """Return a private key as PEM, encrypted if there is a password.

    Kafka on Java 17 cannot open PBES2, the library's only encryption for PEM. Its PKCS12 export supports an older scheme, so the
    encrypted PKCS #8 key is extracted from such a store.
    """
    if not password:
        return key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    builder = serialization.PrivateFormat.PKCS12.encryption_builder()
    encryption = builder.key_cert_algorithm(pkcs12.PBES.PBESv1SHA1And3KeyTripleDESCBC).build(password.encode())
    bag = pkcs12.serialize_key_and_certificates(None, key, None, None, encryption).partition(_KEY_BAG)[2]
    # The key follows a DER header of three bytes: a tag, 0x81 ("one length byte follows"), and the key's length.
    encrypted_key = bag[3 : 3 + bag[2]]
    lines = textwrap.fill(base64.b64encode(encrypted_key).decode(), 64)
    return f"-----BEGIN ENCRYPTED PRIVATE KEY-----\n{lines}\n-----END ENCRYPTED PRIVATE KEY-----\n".encode()


def _common_name(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])


def _host(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def write_private(path: Path, content: bytes) -> None:
    """Write a file that only its owner can read. It is replaced atomically, because a broker may be watching it."""
    new = path.with_name(f"{path.name}.new")
    with open(new, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
        file.write(content)
    new.replace(path)
