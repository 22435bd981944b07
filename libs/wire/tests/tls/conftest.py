"""Fixtures for the TLS tests: a fresh certificate authority, and `own`, a broker certificate that it has issued."""

from pathlib import Path

import pytest
from tinykraft.testing.certificates import Certificate, CertificateAuthority


@pytest.fixture
def authority(tmp_path: Path) -> CertificateAuthority:
    """A fresh certificate authority."""
    return CertificateAuthority(tmp_path)


@pytest.fixture
def own(authority: CertificateAuthority) -> Certificate:
    """A broker certificate that `authority` has issued."""
    return authority.issue("broker")
