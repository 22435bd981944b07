"""Certificates for the tests of TLS."""

from pathlib import Path

import pytest
from tinykraft.testing.certificates import Certificate, CertificateAuthority


@pytest.fixture
def authority(tmp_path: Path) -> CertificateAuthority:
    return CertificateAuthority(tmp_path)


@pytest.fixture
def own(authority: CertificateAuthority) -> Certificate:
    return authority.issue("broker")
