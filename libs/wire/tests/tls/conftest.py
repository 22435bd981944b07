"""Fixtures for the TLS tests: a fresh certificate authority, and `own`, a broker certificate that it has issued."""

from pathlib import Path

import pytest
from tinykraft.testing.certificates import Certificate, CertificateAuthority


@pytest.fixture
def authority(tmp_path: Path) -> CertificateAuthority:
    return CertificateAuthority(tmp_path)


@pytest.fixture
def own(authority: CertificateAuthority) -> Certificate:
    return authority.issue("broker")
