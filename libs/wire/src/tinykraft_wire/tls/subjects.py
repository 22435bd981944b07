"""Reads the subject of an X.509 certificate as Java formats it (RFC 2253), and its subject alternative names.

Kafka's ACLs name a client by its subject as Java writes it: an attribute without an RFC 2253 keyword appears as its raw bytes in
hex. Python's `ssl` does not expose those bytes, so the certificate's binary encoding (DER) is parsed here. Nothing is verified,
because OpenSSL has already accepted the certificate. Source: ``X500Principal.getName``, RFC 5280 4.1.
"""

import re
from typing import NamedTuple

_KEYWORDS = {
    "2.5.4.3": "CN",
    "2.5.4.6": "C",
    "2.5.4.7": "L",
    "2.5.4.8": "ST",
    "2.5.4.9": "STREET",
    "2.5.4.10": "O",
    "2.5.4.11": "OU",
    "0.9.2342.19200300.100.1.1": "UID",
    "0.9.2342.19200300.100.1.25": "DC",
}
# The codec for each DER string tag: UTF8String, PrintableString, T61String, IA5String, GeneralString, BMPString.
_ENCODINGS = {0x0C: "utf-8", 0x13: "ascii", 0x14: "latin-1", 0x16: "ascii", 0x1B: "ascii", 0x1E: "utf-16-be"}
_VERSION, _EXTENSIONS = 0xA0, 0xA3  # The DER tags of these two optional fields of a certificate.
_SUBJECT_AT = 4  # The subject follows the serial number, algorithm, issuer and validity.
_ALTERNATIVE_NAMES = "2.5.29.17"  # The object identifier (OID) of the extension subjectAltName.
_ESCAPED = re.compile(r"""[,=+<>#;"\\]""")  # RFC 2253 puts a backslash before these characters.
_AT_THE_ENDS = re.compile(r"\A[ \r]+|[ \r]+\Z")  # Leading and trailing blanks get a backslash too.


class _Item(NamedTuple):
    """One DER value. `encoded` also includes its tag and length."""

    tag: int
    content: bytes
    encoded: bytes


def subject_of(certificate: bytes) -> str:
    """Return a subject such as `CN=alice,OU=shop,O=Example`. Raises ValueError if the certificate is not in DER."""
    fields = [field for field in _fields(certificate) if field.tag != _VERSION]
    names = _items(fields[_SUBJECT_AT].content)  # Each is a set of attributes. RFC 2253 lists them from the last to the first.
    return ",".join("+".join(_attribute(attribute) for attribute in _items(name.content)) for name in reversed(names))


def alternative_names_of(certificate: bytes) -> frozenset[bytes]:
    """Return the encoded host names and addresses, for comparing only. Raises ValueError if the certificate is malformed."""
    for field in _fields(certificate):
        if field.tag != _EXTENSIONS:
            continue
        for extension in _inner_items(field.content):
            identifier, *_, value = _items(extension.content)  # The optional flag "critical" is between the two.
            if _dotted(identifier.content) == _ALTERNATIVE_NAMES:
                return frozenset(name.encoded for name in _inner_items(value.content))
    return frozenset()


def _fields(certificate: bytes) -> list[_Item]:
    """Return the fields of the certificate's signed part (TBSCertificate)."""
    return _items(_inner_items(certificate)[0].content)


def _inner_items(data: bytes) -> list[_Item]:
    """Return the elements of the DER sequence with which `data` begins."""
    return _items(_items(data)[0].content)


def _attribute(item: _Item) -> str:
    """Format an attribute as `CN=escaped text`, or as `type=#hex` if its type has no keyword or its value is not a string."""
    identifier, value = _items(item.content)
    oid = _dotted(identifier.content)
    if oid not in _KEYWORDS or value.tag not in _ENCODINGS:
        return f"{_KEYWORDS.get(oid, oid)}=#{value.encoded.hex()}"
    text = _ESCAPED.sub(r"\\\g<0>", value.content.decode(_ENCODINGS[value.tag], "replace")).replace("\0", "\\00")
    return f"{_KEYWORDS[oid]}=" + _AT_THE_ENDS.sub(lambda blanks: "".join(f"\\{blank}" for blank in blanks[0]), text)


def _items(data: bytes) -> list[_Item]:
    """Split DER data into its consecutive values, each of which is a tag, a length and the content."""
    items, position = [], 0
    while position < len(data):
        tag, length = data[position : position + 2]
        start = position + 2
        if length >= 0x80:  # The long form: the low bits count the bytes of the length. 0x80 (indefinite) is not DER.
            start += length - 0x80
            length = int.from_bytes(data[position + 2 : start])
        if start + length > len(data) or data[position + 1] == 0x80:
            raise ValueError("the certificate is not in DER")
        items.append(_Item(tag, data[start : start + length], data[position : start + length]))
        position = start + length
    return items


def _dotted(identifier: bytes) -> str:
    """Decode an object identifier to dotted form. Its numbers have seven bits per byte, and the first is 40 * X + Y for X.Y."""
    numbers, number = [], 0
    for byte in identifier:
        number = number << 7 | byte & 0x7F
        if byte < 0x80:  # The high bit is clear in a number's last byte.
            numbers.append(number)
            number = 0
    top_level = min(numbers[0] // 40, 2)  # X is 0, 1 or 2, and after 2, Y may exceed 39.
    return ".".join(map(str, (top_level, numbers[0] - 40 * top_level, *numbers[1:])))
