"""Reads Kafka's key stores and trust stores into PEM text, from PEM or PKCS12 files, or from the settings themselves.

A file's content decides its format, not `ssl.keystore.type`, because Java also opens PKCS12 under the default type, JKS. PKCS12
needs the library cryptography. JKS is rejected with the command that converts it. Follows Kafka's DefaultSslEngineFactory.
"""

import re
import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import PurePath

from tinykraft_wire.tls.failures import TlsConfigError

KEY_STORE, TRUST_STORE = "ssl.keystore.location", "ssl.truststore.location"
KEY, CHAIN, TRUSTED = "ssl.keystore.key", "ssl.keystore.certificate.chain", "ssl.truststore.certificates"
KEY_PASSWORD, KEY_STORE_PASSWORD, TRUST_STORE_PASSWORD = "ssl.key.password", "ssl.keystore.password", "ssl.truststore.password"
FILE_BYTES_MAX = 4 * 2**20  # A bundle of all public certificate authorities has 220 kB.
_BEGIN = "-----BEGIN"
# A PEM block. Group 1 is its label, and group 2 its body, which may have single hyphens, as in the header "DEK-Info".
_BLOCK = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----([^-]*(?:-[^-]+)*)-----END \1-----")
# How OpenSSL's older format marks an encrypted key. Group 1 is the cipher's name and the initialization vector.
_ENCRYPTION = re.compile(r"Proc-Type:\s*4,ENCRYPTED\s*DEK-Info:\s*([\w-]+,[0-9A-Fa-f]{16,32})")
_JAVA_STORES = {b"\xfe\xed\xfe\xed": "JKS", b"\xce\xce\xce\xce": "JCEKS"}  # By the magic number that starts the file.
# A PKCS12 file is a DER sequence (the tag 0x30, and 1 to 5 bytes of length) that begins with the version, 3 (02 01 03).
_PKCS12 = re.compile(rb"\x30.{1,5}?\x02\x01\x03", re.DOTALL)
ReadFile = Callable[[str], bytes]


@dataclass(frozen=True)
class Stores:
    """PEM texts, each empty when the settings have none. `chain` begins with the certificate of `key`, which may be encrypted."""

    trusted: str = ""
    chain: str = ""
    key: str = field(default="", repr=False)
    key_password: str = field(default="", repr=False)


def read_file(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read(FILE_BYTES_MAX + 1)  # The extra byte lets the caller detect a file that is too large.


def pem_of(settings: Mapping[str, str], read: ReadFile = read_file) -> Stores:
    """Read the stores that settings with Java's names refer to. Raises TlsConfigError if one cannot be read."""
    password = settings.get(KEY_PASSWORD) or settings.get(KEY_STORE_PASSWORD, "")
    chain, key = _key_store(settings, read)
    return Stores(_trust_store(settings, read), chain, key, password if "ENCRYPTED" in key else "")


def _key_store(settings: Mapping[str, str], read: ReadFile) -> tuple[str, str]:
    """Return the certificate chain and the private key, from a file or from inline settings. Both are empty if none is set."""
    if settings.get(KEY_STORE):
        if inline_settings := [name for name in (KEY, CHAIN) if settings.get(name)]:
            raise TlsConfigError(f"{KEY_STORE} and {inline_settings[0]} are both set; leave one out")
        key_text = chain_text = _file_as_pem(settings, KEY_STORE, KEY_STORE_PASSWORD, read)
        key_source = chain_source = f"{KEY_STORE}={settings[KEY_STORE]}"
    elif settings.get(KEY) or settings.get(CHAIN):
        key_text, chain_text = settings.get(KEY, ""), settings.get(CHAIN, "")
        key_source, chain_source = KEY, CHAIN
    else:
        return "", ""
    keys, chain = _blocks(key_text, "PRIVATE KEY"), _blocks(chain_text, "CERTIFICATE")
    if len(keys) != 1:
        raise TlsConfigError(f"{key_source} has {len(keys) or 'no'} private keys; a key store has one, and its certificate chain")
    if not chain:
        raise TlsConfigError(f"{chain_source} has no certificate; a key store has a private key, and its certificate chain")
    return "".join(chain), keys[0]


def _trust_store(settings: Mapping[str, str], read: ReadFile) -> str:
    if settings.get(TRUST_STORE):
        if settings.get(TRUSTED):
            raise TlsConfigError(f"{TRUST_STORE} and {TRUSTED} are both set; leave one out")
        text, source = _file_as_pem(settings, TRUST_STORE, TRUST_STORE_PASSWORD, read), f"{TRUST_STORE}={settings[TRUST_STORE]}"
    elif settings.get(TRUSTED):
        text, source = settings[TRUSTED], TRUSTED
    else:
        return ""
    certificates = _blocks(text, "CERTIFICATE")
    if not certificates:
        raise TlsConfigError(f"{source} has no certificate; in PEM, one begins with {_BEGIN} CERTIFICATE-----")
    return "".join(certificates)


def _file_as_pem(settings: Mapping[str, str], name: str, password_name: str, read: ReadFile) -> str:
    """Read the file that the setting `name` points to, detect its format, and return its content as PEM text."""
    path = settings[name]
    if _BEGIN in path:
        raise TlsConfigError(f"{name} takes the path of a file; PEM text belongs in {KEY}, {CHAIN} or {TRUSTED}")
    source = f"{name}={path}"
    try:
        data = read(path)
    except (OSError, ValueError) as error:
        raise TlsConfigError(f"{source} cannot be read: {getattr(error, 'strerror', None) or error}") from None
    if len(data) > FILE_BYTES_MAX:
        raise TlsConfigError(f"{source} is no store of certificates: it has more than {FILE_BYTES_MAX} bytes")
    if kind := _JAVA_STORES.get(data[:4]):
        old, new = shlex.quote(path), shlex.quote(str(PurePath(path).with_suffix(".converted.p12")))
        raise TlsConfigError(
            f"{source} is in Java's format {kind}, which is not supported; convert it to PKCS12, and name the new file: "
            f"keytool -importkeystore -srckeystore {old} -srcstoretype {kind} -destkeystore {new} -deststoretype PKCS12"
        )
    if _PKCS12.match(data):
        return _pkcs12_as_pem(data, source, password_name, settings.get(password_name, ""))
    text = data.decode("ascii", "replace")  # PEM is ASCII, but the text around its blocks may be in any encoding.
    if _BEGIN not in text:
        problem = "neither PEM nor PKCS12; if it is PEM in UTF-16, save it as UTF-8" if data.strip() else "empty"
        raise TlsConfigError(f"{source} is {problem}")
    if text.count(_BEGIN) != len(_BLOCK.findall(text)):
        raise TlsConfigError(f"{source} is not complete: a line {_BEGIN} has no line -----END")
    return text


def _pkcs12_as_pem(data: bytes, source: str, password_name: str, password: str) -> str:
    try:
        from cryptography.hazmat.primitives import serialization  # noqa: PLC0415 - an optional extra
        from cryptography.hazmat.primitives.serialization import pkcs12  # noqa: PLC0415
    except ImportError:
        raise TlsConfigError(
            f"{source} is in PKCS12, which needs the library cryptography: pip install cryptography; "
            "or convert it to PEM with `openssl pkcs12 -nodes -in FILE`"
        ) from None
    try:
        key, leaf, others = pkcs12.load_key_and_certificates(data, password.encode() or None)
    except ValueError:
        problem = "is wrong, or the file is damaged" if password else "is not set"
        raise TlsConfigError(f"{source} cannot be opened: {password_name} {problem}") from None
    # A store made with keytool often has its authority twice (in the chain, and as an entry), so duplicates are dropped.
    certificates = dict.fromkeys([leaf, *others] if leaf else others)
    pem = serialization.Encoding.PEM
    key_text = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()) if key else b""
    return (key_text + b"".join(certificate.public_bytes(pem) for certificate in certificates)).decode()


def _blocks(text: str, kind: str) -> list[str]:
    """Return the PEM blocks of a kind, restoring the line breaks that a properties file or a variable may have lost."""
    blocks = []
    for label, raw_body in _BLOCK.findall(re.sub(r"\\[nr]", "\n", text)):  # A literal backslash-n becomes a line break.
        if label.endswith(kind):
            encryption = _ENCRYPTION.search(raw_body)
            head = f"Proc-Type: 4,ENCRYPTED\nDEK-Info: {encryption[1]}\n\n" if encryption else ""
            body = re.sub(r"[^A-Za-z0-9+/=]", "", raw_body[encryption.end() :] if encryption else raw_body)
            lines = "\n".join(re.findall(".{1,64}", body))  # PEM wraps its base64 at 64 characters.
            blocks.append(f"{_BEGIN} {label}-----\n{head}{lines}\n-----END {label}-----\n")
    return blocks
