"""Tests TLS contexts built from Kafka's `ssl.*` settings, with in-memory handshakes: trust, versions, suites and errors.

A certificate's `settings` are the `ssl.*` properties that name its key store and trust store. `pem_of` loads these stores.
IDENTIFICATION is `ssl.endpoint.identification.algorithm`; an empty value turns the check of the host name off.
"""

import ssl
from pathlib import Path

import pytest
from tinykraft.testing.certificates import Certificate, CertificateAuthority
from tinykraft_wire.tls.contexts import CIPHER_SUITES, IDENTIFICATION, PROTOCOLS, client_context, server_context
from tinykraft_wire.tls.failures import TlsConfigError, explain
from tinykraft_wire.tls.session import try_handshake
from tinykraft_wire.tls.stores import TRUST_STORE, pem_of

TLS_1_2, TLS_1_3 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3


def failure(client: dict[str, str], server: dict[str, str]) -> str:
    """Run a handshake with these settings, and return its error message, or "" if it succeeds."""
    try:
        try_handshake(client_context(client), server_context(server, pem_of(server)))
    except ssl.SSLError as error:
        return explain(error)
    return ""


def test_host_name_is_verified_unless_endpoint_identification_is_off(authority: CertificateAuthority) -> None:
    elsewhere = authority.issue("broker", ["broker.example"]).settings
    assert f"not valid for 'localhost'; connect by a name that it has, or set {IDENTIFICATION}" in failure(elsewhere, elsewhere)
    assert failure(elsewhere | {IDENTIFICATION: ""}, elsewhere) == ""


def test_issuer_and_expiry_are_verified_even_without_endpoint_identification(
    own: Certificate, authority: CertificateAuthority, tmp_path: Path
) -> None:
    lenient = own.settings | {IDENTIFICATION: ""}
    assert "lacks its issuer" in failure(lenient, CertificateAuthority(tmp_path / "other", "other").issue("broker").settings)
    assert "certificate has expired" in failure(lenient, authority.issue("old", days=-1).settings)


def test_a_trusted_certificate_need_not_be_a_root(own: Certificate) -> None:
    assert failure({TRUST_STORE: str(own.certificate_path)}, own.settings) == ""


@pytest.mark.parametrize(
    # Whether the server accepts a client without a certificate, and a client with one from an untrusted authority.
    ("mode", "without", "stranger"),
    [("none", True, True), ("requested", True, False), ("required", False, False)],
)
def test_client_auth_mode_decides_whether_missing_or_untrusted_certificates_are_accepted(
    own: Certificate, tmp_path: Path, mode: str, without: bool, stranger: bool
) -> None:
    server, trusting = own.settings | {"ssl.client.auth": mode}, {TRUST_STORE: str(own.authority_path)}
    other = CertificateAuthority(tmp_path / "other", "other").issue("alice").settings | trusting
    assert [not failure(client, server) for client in (own.settings, trusting, other)] == [True, without, stranger]


@pytest.mark.parametrize(
    ("settings", "lowest", "highest"),
    [
        ({}, TLS_1_2, TLS_1_3),
        ({PROTOCOLS: "TLSv1.2,TLSv1.1,TLSv1"}, TLS_1_2, TLS_1_2),
        ({PROTOCOLS: "TLSv1.3"}, TLS_1_3, TLS_1_3),
        ({"ssl.protocol": "TLSv1.2"}, TLS_1_2, TLS_1_2),
        ({CIPHER_SUITES: "TLS_AES_256_GCM_SHA384"}, TLS_1_3, TLS_1_3),
        ({CIPHER_SUITES: "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"}, TLS_1_2, TLS_1_2),
    ],
)
def test_protocol_and_cipher_settings_limit_the_tls_versions(
    own: Certificate, settings: dict[str, str], lowest: ssl.TLSVersion, highest: ssl.TLSVersion
) -> None:
    context = client_context(own.settings | settings)
    assert (context.minimum_version, context.maximum_version) == (lowest, highest)


def test_java_cipher_suite_names_are_translated_for_openssl(own: Certificate) -> None:
    names = {
        "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384": "ECDHE-ECDSA-AES256-GCM-SHA384",
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256": "ECDHE-RSA-CHACHA20-POLY1305",
        "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256": "ECDHE-RSA-AES128-SHA256",
        "TLS_RSA_WITH_AES_128_GCM_SHA256": "AES128-GCM-SHA256",
    }
    suites = client_context(own.settings | {CIPHER_SUITES: ", ".join(names)}).get_ciphers()
    assert [suite["name"] for suite in suites if suite["protocol"] != "TLSv1.3"] == list(names.values())


def test_handshake_without_a_common_version_or_suite_names_the_setting(own: Certificate) -> None:
    assert PROTOCOLS in failure(own.settings | {PROTOCOLS: "TLSv1.2"}, own.settings | {PROTOCOLS: "TLSv1.3"})
    assert CIPHER_SUITES in failure(own.settings | {CIPHER_SUITES: "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"}, own.settings)


@pytest.mark.parametrize(
    ("name", "value"), [(PROTOCOLS, "TLSv1.1"), (PROTOCOLS, "TLSv1.2,1.3"), (CIPHER_SUITES, "TLS_NONE"), (IDENTIFICATION, "no")]
)
def test_invalid_setting_raises_an_error_that_names_it(name: str, value: str) -> None:
    with pytest.raises(TlsConfigError, match=f"^{name}={value} is not allowed: it "):
        client_context({name: value})
