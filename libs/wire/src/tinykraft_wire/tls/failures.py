"""Translates OpenSSL's errors into messages that name the Kafka `ssl.*` setting to check."""

import ssl

# OpenSSL's X509_V_ERR_* numbers.
_OTHER_HOST = (62, 64)
_UNKNOWN_ISSUER = (2, 18, 19, 20, 21)
_REFUSED = "the other side does not accept the certificate that it was shown"
_NO_VERSION = "the two sides have no version of TLS in common (ssl.enabled.protocols)"
_NO_TLS = "the other side does not speak TLS; both need the same security protocol"
# The keys are suffixes of OpenSSL's reasons, because the names of alerts begin with a protocol version.
_REASONS = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "the client showed no certificate, and ssl.client.auth=required",
    "ALERT_CERTIFICATE_REQUIRED": "the other side requires a certificate; set ssl.keystore.location",
    "ALERT_UNKNOWN_CA": f"{_REFUSED}: its trust store lacks the issuer",
    "ALERT_CERTIFICATE_EXPIRED": f"{_REFUSED}: that has expired",
    "ALERT_BAD_CERTIFICATE": f"{_REFUSED}, or was shown none; check its trust store, and the host names in the certificate",
    "ALERT_CERTIFICATE_UNKNOWN": f"{_REFUSED}; check its trust store, and the host names in the certificate",
    "ALERT_UNSUPPORTED_CERTIFICATE": f"{_REFUSED}: its extended key usage does not allow this use",
    "ALERT_HANDSHAKE_FAILURE": "the other side refused the handshake; it may require a certificate, or other ssl.cipher.suites",
    "NO_SHARED_CIPHER": "the two sides have no cipher suite in common (ssl.cipher.suites)",
    "ALERT_PROTOCOL_VERSION": _NO_VERSION,
    "UNSUPPORTED_PROTOCOL": _NO_VERSION,
    "WRONG_VERSION_NUMBER": _NO_TLS,
    "RECORD_LAYER_FAILURE": _NO_TLS,
}
ENDED_EARLY = "the other side closed the connection during the TLS handshake; its listener may be one without TLS"


class TlsConfigError(ValueError):
    """The `ssl.*` settings, or the files that they name, cannot be used. The message has no password and no key."""


def explain(error: OSError) -> str:
    """Return a one-line explanation of an error on a TLS connection."""
    if isinstance(error, ssl.SSLCertVerificationError):
        problem = f"the certificate of the other side is not accepted: {error.verify_message.rstrip('.')}"
        if error.verify_code in _OTHER_HOST:
            return f"{problem}; connect by a name that it has, or set ssl.endpoint.identification.algorithm to nothing"
        if error.verify_code in _UNKNOWN_ISSUER:
            return f"{problem}; the trust store (ssl.truststore.location) lacks its issuer"
        return problem
    if isinstance(error, ssl.SSLEOFError):
        return ENDED_EARLY
    reason = getattr(error, "reason", None)
    if not reason:
        return str(error)
    known = (text for ending, text in _REASONS.items() if reason.endswith(ending))
    return next(known, f"TLS failed: {reason.lower().replace('_', ' ')}")
