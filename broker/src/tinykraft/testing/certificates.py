"""A certificate authority for tests, and the certificates that it issues, as PEM files. Needs `cryptography`."""

from tinykraft_wire.tls.authority import BACKDATED, LOCAL_HOSTS, VALID_DAYS, Certificate, CertificateAuthority

__all__ = ["BACKDATED", "LOCAL_HOSTS", "VALID_DAYS", "Certificate", "CertificateAuthority"]
