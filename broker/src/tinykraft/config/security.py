"""Defines the TLS, SASL, ACL and quota settings of a node, and the four security protocols of a listener.

Names and defaults are those of Apache Kafka 4.3 (``SslConfigs``, ``BrokerSecurityConfigs``). `listeners` resolves overrides.
"""

from enum import StrEnum
from typing import Any

from tinykraft.config.setting import Password, Setting


class SecurityProtocol(StrEnum):
    """A listener's security protocol. The order is that of Kafka's ids."""

    PLAINTEXT = "PLAINTEXT"
    SSL = "SSL"
    SASL_PLAINTEXT = "SASL_PLAINTEXT"
    SASL_SSL = "SASL_SSL"

    @property
    def id(self) -> int:
        """The id of the protocol in broker registrations."""
        return list(SecurityProtocol).index(self)

    @property
    def uses_tls(self) -> bool:
        return self in (SecurityProtocol.SSL, SecurityProtocol.SASL_SSL)

    @property
    def uses_sasl(self) -> bool:
        return self in (SecurityProtocol.SASL_PLAINTEXT, SecurityProtocol.SASL_SSL)


def _of_store(name: str, kind: str, default: Any, doc: str) -> Setting:
    """A setting of a key store or trust store: these can be changed at run time, for one listener of one broker."""
    return Setting(name, kind, default, doc, dynamic=True, per_listener=True)


NO_PASSWORD = Password("")
STORE_SETTINGS = (
    _of_store("ssl.keystore.type", "string", "JKS", "PEM or PKCS12; the content of the file decides."),
    _of_store("ssl.keystore.location", "string", "", "The file with the private key and its certificate chain."),
    _of_store("ssl.keystore.password", "password", NO_PASSWORD, "The password of a PKCS12 key store."),
    _of_store("ssl.key.password", "password", NO_PASSWORD, "The password of an encrypted private key."),
    _of_store("ssl.keystore.key", "password", NO_PASSWORD, "The private key in PEM, instead of a file."),
    _of_store("ssl.keystore.certificate.chain", "password", NO_PASSWORD, "The certificate chain in PEM, instead of a file."),
    _of_store("ssl.truststore.type", "string", "JKS", "PEM or PKCS12; the content of the file decides."),
    _of_store("ssl.truststore.location", "string", "", "The file with the trusted certificates; default: those of the system."),
    _of_store("ssl.truststore.password", "password", NO_PASSWORD, "The password of a PKCS12 trust store."),
    _of_store("ssl.truststore.certificates", "password", NO_PASSWORD, "The trusted certificates in PEM, instead of a file."),
)
TLS_SETTINGS = (
    *STORE_SETTINGS,
    Setting(
        "ssl.client.auth",
        "string",
        "none",
        "Whether clients must show a certificate (required), may (requested), or are not asked (none).",
        choices=("required", "requested", "none"),
        any_case=True,
        per_listener=True,
    ),
    Setting(
        "ssl.principal.mapping.rules",
        "string",
        "DEFAULT",
        "How the subject of a client's certificate becomes its user name: RULE:pattern/replacement/[LU], or DEFAULT.",
        per_listener=True,
    ),
    Setting("ssl.enabled.protocols", "list", ("TLSv1.2", "TLSv1.3"), "The versions of TLS that are allowed.", per_listener=True),
    Setting("ssl.protocol", "string", "TLSv1.3", "The highest version of TLS towards other nodes.", per_listener=True),
    Setting("ssl.cipher.suites", "list", (), "The allowed cipher suites; default: those of Python.", per_listener=True),
    Setting(
        "ssl.endpoint.identification.algorithm",
        "string",
        "https",
        "https: the certificate of another node must name its host. Empty: it need not.",
        per_listener=True,
    ),
    Setting("ssl.allow.dn.changes", "boolean", False, "Whether a renewed certificate may have another subject."),
    Setting("ssl.allow.san.changes", "boolean", False, "Whether a renewed certificate may name fewer hosts."),
)


def _of_mechanism(name: str, kind: str, default: Any, doc: str, **bounds: Any) -> Setting:
    return Setting(name, kind, default, doc, per_listener=True, per_mechanism=True, **bounds)


_KAFKA = "org.apache.kafka.common.security"
_OAUTH_PACKAGES = (f"{_KAFKA}.oauthbearer", f"{_KAFKA}.oauthbearer.secured")
UNSECURED_VALIDATOR = f"{_KAFKA}.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
_UNSECURED_LOGIN = f"{_KAFKA}.oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler"
# The settings with which a node gets its own access token.
OAUTH_CLIENT_SETTINGS = (
    _of_mechanism("sasl.oauthbearer.token.endpoint.url", "string", "", "Where this node gets its own access token."),
    _of_mechanism("sasl.oauthbearer.client.credentials.client.id", "string", "", "Its client id there."),
    _of_mechanism("sasl.oauthbearer.client.credentials.client.secret", "password", NO_PASSWORD, "Its secret there."),
    _of_mechanism("sasl.oauthbearer.scope", "string", "", "The scope that it asks for."),
)
SASL_SETTINGS = (
    Setting(
        "sasl.enabled.mechanisms", "list", ("GSSAPI",), "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER.", per_listener=True
    ),
    _of_mechanism("sasl.jaas.config", "password", NO_PASSWORD, "The users of PLAIN, and this node's own login."),
    Setting("sasl.mechanism.inter.broker.protocol", "string", "GSSAPI", "The mechanism with which brokers log in at each other."),
    Setting("sasl.mechanism.controller.protocol", "string", "GSSAPI", "The mechanism with which nodes log in at controllers."),
    Setting("sasl.server.max.receive.size", "int", 524288, "The largest request before a login.", low=0, per_listener=True),
    Setting("connection.failed.authentication.delay.ms", "int", 100, "How long a failed login waits for its answer.", low=0),
    _of_mechanism(
        "sasl.scram.strict.enable",
        "boolean",
        False,
        "Refuse the SCRAM logins that Kafka 4 refuses, instead of logging a warning; not in Apache Kafka.",
    ),
    _of_mechanism(
        "connections.max.reauth.ms", "long", 0, "After this long a client must log in again; 0: never.", low=0, when_negative=0
    ),
    _of_mechanism(
        "sasl.server.callback.handler.class",
        "string",
        "",
        "Only Kafka's own classes, which are built in.",
        choices=(
            "",
            f"{_KAFKA}.plain.internals.PlainServerCallbackHandler",
            f"{_KAFKA}.scram.internals.ScramServerCallbackHandler",
            *(f"{package}.OAuthBearerValidatorCallbackHandler" for package in _OAUTH_PACKAGES),
            UNSECURED_VALIDATOR,
        ),
    ),
    _of_mechanism(
        "sasl.login.callback.handler.class",
        "string",
        "",
        "Only Kafka's own classes, which are built in.",
        choices=("", *(f"{package}.OAuthBearerLoginCallbackHandler" for package in _OAUTH_PACKAGES), _UNSECURED_LOGIN),
    ),
    _of_mechanism("sasl.oauthbearer.jwks.endpoint.url", "string", "", "The keys that sign access tokens: an https or file URL."),
    _of_mechanism("sasl.oauthbearer.jwks.endpoint.refresh.ms", "long", 3_600_000, "Older keys are read again.", low=0),
    _of_mechanism("sasl.oauthbearer.expected.audience", "list", (), "A token must name one of these audiences."),
    _of_mechanism("sasl.oauthbearer.expected.issuer", "string", "", "A token must name this issuer."),
    _of_mechanism("sasl.oauthbearer.clock.skew.seconds", "int", 30, "How far the provider's clock may differ.", low=0),
    _of_mechanism("sasl.oauthbearer.sub.claim.name", "string", "sub", "The claim that names the user."),
    _of_mechanism(
        "sasl.oauthbearer.scope.claim.name",
        "string",
        "scope",
        "The claim that has the scope.",
        without_effect="only ACLs say what a user may do",
    ),
    *OAUTH_CLIENT_SETTINGS,
)
STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
ACCESS_SETTINGS = (
    Setting(
        "authorizer.class.name", "string", "", "Kafka's StandardAuthorizer turns ACLs on; empty: everybody may do everything."
    ),
    Setting("super.users", "string", "", "Principals that need no ACL, as in User:broker;User:admin. Name every node here."),
    Setting("allow.everyone.if.no.acl.found", "boolean", False, "Whether everybody may use a resource that no ACL names."),
    Setting("quota.window.num", "int", 11, "Over how many windows the rate of a client with a quota is measured.", low=1),
    Setting("quota.window.size.seconds", "int", 1, "The length of each of these windows.", low=1),
)
SECURITY_SETTINGS = (
    *TLS_SETTINGS,
    *SASL_SETTINGS,
    *ACCESS_SETTINGS,
)
