"""Tests reading a certificate's subject, formatted as Java's `X500Principal.getName` does, and its alternative names.

From conftest.py: `authority` is a fresh certificate authority, whose `issue` takes a name and host names, and `own` is a
certificate that it has issued.
"""

import ssl

import pytest
from tinykraft.testing.certificates import Certificate, CertificateAuthority
from tinykraft_wire.tls.subjects import alternative_names_of, subject_of


def der(certificate: Certificate) -> bytes:
    return ssl.PEM_cert_to_DER_cert(certificate.certificate_path.read_text())


@pytest.mark.parametrize(
    # An empty `written` means that the subject is written as it was given.
    ("subject", "written"),
    [
        ("CN=alice,OU=shop,O=Example,L=Seoul,ST=Seoul,C=KR", ""),
        ("UID=alice,STREET=Main,DC=example,DC=org", ""),
        (r"CN=홍길동,O=Example\, Inc.", ""),
        ("CN=a+OU=b", ""),
        (r"CN=alice\,OU=admins", r"CN=alice\,OU\=admins"),
        (r"CN=\ a#b\\\"\ ", r"CN=\ a\#b\\\"\ "),
        # Java writes attributes without a keyword as hex DER.
        ("1.2.840.113549.1.9.1=a@b.c,2.5.4.5=7,CN=a", "1.2.840.113549.1.9.1=#16056140622e63,2.5.4.5=#130137,CN=a"),
    ],
)
def test_subject_is_formatted_and_escaped_as_in_java(authority: CertificateAuthority, subject: str, written: str) -> None:
    assert subject_of(der(authority.issue("one", subject=subject))) == (written or subject)


def test_alternative_names_are_a_set_with_each_host(authority: CertificateAuthority) -> None:
    none, single, two = (alternative_names_of(der(authority.issue("b", hosts))) for hosts in ([], ["b1"], ["::1", "b1"]))
    assert frozenset() == none < single < two


def test_truncated_certificate_raises_value_error(own: Certificate) -> None:
    with pytest.raises(ValueError, match="not in DER"):
        subject_of(der(own)[:-1])
