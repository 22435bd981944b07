"""Subjects as `X500Principal.getName` writes them in Java."""

import ssl

import pytest
from tinykraft.testing.certificates import Certificate, CertificateAuthority
from tinykraft_wire.tls.subjects import alternative_names_of, subject_of


def der(certificate: Certificate) -> bytes:
    return ssl.PEM_cert_to_DER_cert(certificate.certificate_path.read_text())


@pytest.mark.parametrize(
    ("subject", "written"),
    [
        ("CN=alice,OU=shop,O=Example,L=Seoul,ST=Seoul,C=KR", ""),
        ("UID=alice,STREET=Main,DC=example,DC=org", ""),
        (r"CN=홍길동,O=Example\, Inc.", ""),
        ("CN=a+OU=b", ""),
        (r"CN=alice\,OU=admins", r"CN=alice\,OU\=admins"),
        (r"CN=\ a#b\\\"\ ", r"CN=\ a\#b\\\"\ "),
        ("1.2.840.113549.1.9.1=a@b.c,2.5.4.5=7,CN=a", "1.2.840.113549.1.9.1=#16056140622e63,2.5.4.5=#130137,CN=a"),
    ],
)
def test_subjects(authority: CertificateAuthority, subject: str, written: str) -> None:
    assert subject_of(der(authority.issue("one", subject=subject))) == (written or subject)


def test_alternative_names(authority: CertificateAuthority) -> None:
    none, one, two = (alternative_names_of(der(authority.issue("b", hosts))) for hosts in ([], ["b1"], ["::1", "b1"]))
    assert frozenset() == none < one < two


def test_a_certificate_that_is_cut_short(own: Certificate) -> None:
    with pytest.raises(ValueError, match="not in DER"):
        subject_of(der(own)[:-1])
