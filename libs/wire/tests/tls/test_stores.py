"""Tests reading Kafka's key stores and trust stores in PEM and PKCS12, and the error messages for unusable ones.

A certificate's `settings` are the `ssl.*` properties that name its key store and trust store. `own.path` is the key store, and
`pem_of` loads the stores. KEY_STORE and TRUST_STORE are the settings that name files; KEY, CHAIN and TRUSTED are those that hold
PEM text directly.
"""

import base64
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12
from tinykraft.testing.certificates import Certificate, CertificateAuthority
from tinykraft_wire.tls.contexts import client_context, server_context
from tinykraft_wire.tls.failures import TlsConfigError
from tinykraft_wire.tls.session import try_handshake
from tinykraft_wire.tls.stores import CHAIN, KEY, KEY_STORE, TRUST_STORE, TRUSTED, pem_of

SECRET = "s3cret 비밀"


def use(settings: dict[str, str]) -> None:
    """Run a mutual TLS handshake in which both sides use these stores."""
    try_handshake(client_context(settings), server_context(settings | {"ssl.client.auth": "required"}, pem_of(settings)))


def refusal(settings: dict[str, str]) -> str:
    """Assert that the settings are rejected without showing the password, and return the error message."""
    with pytest.raises(TlsConfigError) as raised:
        use(settings)
    assert "s3cret" not in str(raised.value)
    return str(raised.value)


def as_pkcs12(own: Certificate) -> dict[str, str]:
    """Rewrite the certificate's key store and trust store as PKCS12, and return the settings for them."""
    key = serialization.load_pem_private_key(own.key_path.read_bytes(), None)
    certificate, issuer = (
        x509.load_pem_x509_certificate(path.read_bytes()) for path in (own.certificate_path, own.authority_path)
    )
    encryption = serialization.BestAvailableEncryption(SECRET.encode())
    own.path.write_bytes(pkcs12.serialize_key_and_certificates(b"own", key, certificate, [issuer, issuer], encryption))  # type: ignore[arg-type]
    own.authority_path.write_bytes(pkcs12.serialize_key_and_certificates(None, None, None, [issuer], encryption))
    return own.settings | {"ssl.keystore.password": SECRET, "ssl.truststore.password": SECRET}


@pytest.mark.parametrize(
    "saved",
    [
        lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
        lambda text: f"friendlyName: 한글\n{text}".encode("cp949"),
        lambda text: ("Bag Attributes\n    friendlyName: 한-글\n" + text.replace("\n", "  \n")).encode(),
        lambda text: text.replace("\n-----BEGIN", "-----BEGIN").strip().encode(),
    ],
    ids=["windows", "cp949", "from openssl", "joined without a line's end"],
)
def test_pem_files_are_read_with_any_line_ends_or_extra_text(own: Certificate, saved: Callable[[str], bytes]) -> None:
    plain = pem_of(own.settings)
    for path in (own.path, own.authority_path):
        path.write_bytes(saved(path.read_text()))
    assert pem_of(own.settings) == plain
    use(own.settings)


@pytest.mark.parametrize("line_end", ["\n", " ", "", "\\n", "\\r\\n"])
def test_inline_pem_is_read_with_replaced_or_missing_line_breaks(own: Certificate, line_end: str) -> None:
    files = {KEY: own.key_path, CHAIN: own.certificate_path, TRUSTED: own.authority_path}
    assert pem_of({name: path.read_text().replace("\n", line_end) for name, path in files.items()}) == pem_of(own.settings)


@pytest.mark.parametrize("form", [serialization.PrivateFormat.PKCS8, serialization.PrivateFormat.TraditionalOpenSSL])
def test_an_encrypted_key_needs_its_password(own: Certificate, form: serialization.PrivateFormat) -> None:
    key = serialization.load_pem_private_key(own.key_path.read_bytes(), None)
    encrypted = key.private_bytes(serialization.Encoding.PEM, form, serialization.BestAvailableEncryption(SECRET.encode()))
    own.path.write_bytes(own.certificate_path.read_bytes() + encrypted)
    use(own.settings | {"ssl.key.password": SECRET})
    assert refusal(own.settings).endswith("ssl.key.password is not set")
    assert refusal(own.settings | {"ssl.key.password": "s3cret"}).endswith("ssl.key.password is wrong")
    shown = repr(pem_of(own.settings | {"ssl.key.password": SECRET}))
    assert "s3cret" not in shown
    assert "PRIVATE" not in shown


def test_pkcs12_is_detected_by_content_and_needs_its_password_and_cryptography(
    own: Certificate, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = as_pkcs12(own)
    use(settings)
    assert pem_of(settings).chain.count("BEGIN") == 2
    assert "ssl.keystore.password is wrong" in refusal(settings | {"ssl.keystore.password": "s3cret"})
    assert "ssl.truststore.password is not set" in refusal(settings | {"ssl.truststore.password": ""})
    monkeypatch.setitem(sys.modules, "cryptography.hazmat.primitives", None)
    assert "pip install cryptography" in refusal(settings)


@pytest.mark.parametrize("name", [KEY_STORE, TRUST_STORE])
@pytest.mark.parametrize(
    ("content", "message"),
    [
        # The magic bytes of a JKS file.
        (b"\xfe\xed\xfe\xed\0\0\0\2", "keytool -importkeystore -srckeystore '{path}' -srcstoretype JKS -destkeystore"),
        (b"", "is empty"),
        (b"hello", "is neither PEM nor PKCS12"),
        ("-----BEGIN CERTIFICATE-----".encode("utf-16"), "if it is PEM in UTF-16, save it as UTF-8"),
        (b"-----BEGIN CERTIFICATE-----\nMIIB", "is not complete"),
        (b"-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----", "has no "),
        (None, "cannot be read: No such file or directory"),
    ],
)
def test_unusable_store_file_raises_an_error_that_names_the_setting_and_the_problem(
    own: Certificate, tmp_path: Path, name: str, content: bytes | None, message: str
) -> None:
    path = tmp_path / "my store.jks"
    if content is not None:
        path.write_bytes(content)
    problem = refusal(own.settings | {name: str(path)})
    assert problem.startswith(f"{name}={path} ")
    assert message.format(path=path) in problem


def test_mismatched_missing_or_conflicting_key_material_is_rejected(own: Certificate, authority: CertificateAuthority) -> None:
    key, other = own.key_path.read_text(), authority.issue("other").certificate_path.read_text()
    assert "does not belong to the first certificate" in refusal({KEY: key, CHAIN: other})
    assert refusal({KEY: key}).startswith(f"{CHAIN} has no certificate")
    assert refusal(own.settings | {KEY: key}) == f"{KEY_STORE} and {KEY} are both set; leave one out"
    assert refusal({TRUST_STORE: str(authority.path)}).startswith("there is no key store")
    assert "is damaged" in refusal({TRUSTED: other.replace("MII", "AAA", 1)})
    assert key.splitlines()[1] not in refusal({KEY_STORE: key})


def test_issued_key_is_encrypted_with_a_scheme_that_java_17_supports(tmp_path: Path) -> None:
    key = CertificateAuthority(tmp_path).issue("alice", password="s3cret").key_path.read_text()
    # The identifier of pbeWithSHAAnd3-KeyTripleDES-CBC.
    assert bytes.fromhex("2a864886f70d010c0103") in base64.b64decode(key.split("-----")[2])
