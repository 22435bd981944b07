"""Builds from a node's settings the mechanisms of each SASL listener, and this node's own login at other nodes.

A missing or unsupported setting raises ConfigError at the start, with its name but no secret. JAAS is Java's format for login
settings, which Kafka uses. The JAAS entry of a mechanism is `listener.name.LISTENER.MECHANISM.sasl.jaas.config`, else a section
of the JAAS file, else (unlike in Kafka) a `sasl.jaas.config` that names no mechanism. This corresponds to Kafka's ``JaasContext``
and ``ChannelBuilders``.
"""

import logging
import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, NamedTuple

from tinykraft_wire.client import jaas, spelling
from tinykraft_wire.client.login import MECHANISMS, OAUTHBEARER, PLAIN, BearerLogin, PlainLogin, SaslLogin, ScramLogin
from tinykraft_wire.client.scram import SCRAMS
from tinykraft_wire.client.unsigned_tokens import UnsignedTokens

from tinykraft.clock.port import Clock
from tinykraft.clock.randomness import Randomness
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.definitions import BY_NAME
from tinykraft.config.listeners import find_override, is_override_of, override_name
from tinykraft.config.security import OAUTH_CLIENT_SETTINGS, UNSECURED_VALIDATOR
from tinykraft.config.setting import Password
from tinykraft.config.unknown import misspelt_protection
from tinykraft.metadata.image import MetadataImage
from tinykraft.sasl.mechanisms import STRICT_SCRAM, Mechanism, PlainMechanism, ScramMechanism, ScramPolicy
from tinykraft.sasl.unsigned import UnsignedMechanism, ValidatorOptions

log = logging.getLogger("tinykraft.config")
JAAS_CONFIG, ENABLED = "sasl.jaas.config", "sasl.enabled.mechanisms"
INTER_BROKER_MECHANISM, CONTROLLER_MECHANISM = "sasl.mechanism.inter.broker.protocol", "sasl.mechanism.controller.protocol"
JWKS_URL = "sasl.oauthbearer.jwks.endpoint.url"
SERVER_HANDLER = "sasl.server.callback.handler.class"
SERVER_SECTION = "KafkaServer"
MODULES = {
    PLAIN: "org.apache.kafka.common.security.plain.PlainLoginModule",
    **dict.fromkeys(SCRAMS, "org.apache.kafka.common.security.scram.ScramLoginModule"),
    OAUTHBEARER: "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
}
# A JAAS option with one of these words is meant for an identity provider, or for a plugin that checks signatures.
_ABOUT_SIGNATURES = re.compile(r"oauth|jw[kt]|issuer|audience|clientid|publickey", re.IGNORECASE)


class Offer(NamedTuple):
    """One mechanism of a listener: a factory for its logins, and the longest duration of a session, or 0 for no limit."""

    begin: Callable[[], Mechanism]
    session_ms: int


def offers_of(
    config: BrokerConfig, listener: str, clock: Clock, randomness: Randomness, image: Callable[[], MetadataImage]
) -> dict[str, Offer]:
    """Return the listener's enabled mechanisms by name."""

    session_ms = partial(config.listener_value, listener, "connections.max.reauth.ms")

    def factory_of(mechanism: str) -> Callable[[], Mechanism]:
        modules = login_modules(config, listener, mechanism)
        if mechanism == PLAIN:
            return partial(PlainMechanism, plain_passwords(modules, listener))
        if mechanism == OAUTHBEARER and not config.listener_value(listener, JWKS_URL, mechanism):
            return partial(UnsignedMechanism, _unsigned_options(config, listener, modules), clock, session_ms(mechanism))
        if mechanism == OAUTHBEARER:
            return _signed_bearer_factory(partial(config.listener_value, listener, mechanism=mechanism), listener, clock)
        scram, policy = SCRAMS[mechanism], ScramPolicy(config.listener_value(listener, STRICT_SCRAM, mechanism))
        return partial(ScramMechanism, scram, lambda user: image().scram.get((user, scram.code)), randomness, policy)

    return {name: Offer(factory_of(name), session_ms(name)) for name in enabled_mechanisms(config, listener)}


def login_of(config: BrokerConfig, listener: str, randomness: Randomness) -> SaslLogin | None:
    """Return how this node logs in at the same listener of other nodes. None if it cannot, but knows of no other node either."""
    in_quorum = listener in config.controller_listener_names
    setting = mechanism_setting(config, listener)
    mechanism = config.value(setting).upper()
    # A broker-only node need not know which mechanisms the controllers offer.
    enabled = enabled_mechanisms(config, listener) if config.listens_on(listener) else MECHANISMS
    try:
        if mechanism not in enabled:
            why = f", as {listener} has these" if config.listens_on(listener) else ""
            raise ConfigError(f"{setting}={mechanism} is not allowed: it takes {' or '.join(enabled)}{why}")
        if in_quorum and config.is_controller and mechanism in SCRAMS:
            raise ConfigError(
                f"{setting}={mechanism} is not allowed: SCRAM users are in the metadata log, which needs the quorum first; "
                "use PLAIN over SASL_SSL, or SSL with client certificates"
            )
        return _login(config, listener, mechanism, randomness)
    except ConfigError:
        if not config.is_alone:
            raise
        return None


def mechanism_setting(config: BrokerConfig, listener: str) -> str:
    """Return the name of the setting that has the mechanism with which nodes log in at this listener."""
    return CONTROLLER_MECHANISM if listener in config.controller_listener_names else INTER_BROKER_MECHANISM


def enabled_mechanisms(config: BrokerConfig, listener: str) -> list[str]:
    names = list(dict.fromkeys(name.upper() for name in config.listener_value(listener, ENABLED)))
    if not names or not set(names) <= set(MECHANISMS):
        raise ConfigError(
            f"{ENABLED}={','.join(names)} is not allowed for the listener {listener}: it takes {', '.join(MECHANISMS)}"
        )
    return names


def login_modules(config: BrokerConfig, listener: str, mechanism: str) -> list[jaas.LoginModule]:
    """Return the JAAS entries that apply, with those of the mechanism's own login module first."""
    name = override_name(listener, JAAS_CONFIG, mechanism)
    modules = config.jaas_sections.get(f"{listener.lower()}.{SERVER_SECTION}") or config.jaas_sections.get(SERVER_SECTION)
    if name in config.given or not modules:  # `given` has the settings that were set explicitly.
        text = config.listener_value(listener, JAAS_CONFIG, mechanism).value
        try:
            modules = [jaas.parse_module(text)] if text else []
        except jaas.JaasError as error:
            raise ConfigError(f"{name if name in config.given else JAAS_CONFIG}: {error}") from None
    own = [module for module in modules if module.name in MODULES.values()]
    if modules and not own:
        raise ConfigError(
            f"the JAAS configuration of {listener} has a login module that is not supported; use {MODULES[mechanism]}"
        )
    return sorted(own, key=lambda module: module.name != MODULES[mechanism])


def plain_passwords(modules: list[jaas.LoginModule], listener: str) -> Mapping[str, Password]:
    passwords = {
        option.removeprefix("user_"): Password(value)
        for module in reversed(modules)  # Reversed, so that the first entry for a user wins.
        for option, value in module.options.items()
        if module.name == MODULES[PLAIN] and option.startswith("user_")
    }
    if not passwords:
        raise ConfigError(
            f"the listener {listener} has PLAIN and no user: set {override_name(listener, JAAS_CONFIG, PLAIN)}="
            f'{MODULES[PLAIN]} required user_alice="…"; or name a JAAS file in KAFKA_OPTS=-D{jaas.FILE_PROPERTY}=FILE'
        )
    return passwords


def _unsigned_options(config: BrokerConfig, listener: str, modules: list[jaas.LoginModule]) -> ValidatorOptions:
    """Return the options of a listener without a JWKS URL. Raises ConfigError if it may be open to everybody by mistake."""
    problem = f"the listener {listener} has OAUTHBEARER: set {JWKS_URL} to the https or file URL of the signing keys"
    if not modules or modules[0].name != MODULES[OAUTHBEARER]:
        raise ConfigError(
            f"{problem}; tokens without a signature are not supported unless you set, for tests only, "
            f"{override_name(listener, JAAS_CONFIG, OAUTHBEARER)}={MODULES[OAUTHBEARER]} required;"
        )
    if names := ", ".join(_settings_for_signed_tokens(config, modules[0])):
        raise ConfigError(f"{problem}; or, to accept unsigned tokens in a test, remove what asks for signed ones: {names}")
    if (handler := config.listener_value(listener, SERVER_HANDLER, OAUTHBEARER)) not in ("", UNSECURED_VALIDATOR):
        raise ConfigError(f"{SERVER_HANDLER}={handler} cannot validate the OAUTHBEARER tokens of {listener}; remove it")
    options = ValidatorOptions.of(modules[0].options)
    log.warning(
        "INSECURE: the listener %s accepts unsigned OAUTHBEARER tokens, so ANYBODY who reaches it can log in as ANY user, "
        "also as a super user. Use this only in tests; set %s to demand signed tokens",
        listener,
        JWKS_URL,
    )
    return options


def _settings_for_signed_tokens(config: BrokerConfig, module: jaas.LoginModule) -> Iterator[str]:
    """The names of the settings and JAAS options which suggest that a listener without keys is meant to check signatures.

    This includes environment variables that look like a misspelt SASL setting. Other misspellings have already stopped the start.
    """
    for variable, name in config.unknown_variables.items():
        if (misspelt_protection(name, "") or "").startswith("sasl."):
            yield variable
    # A setting's listener prefix may be misspelt, so it counts unless it belongs to another listener that checks signatures.
    signed = [listener for listener in config.sasl_listener_names if checks_signatures(config, listener)]
    for name, value in config.given.items():
        if any(is_override_of(name, other) for other in signed):
            continue
        setting = BY_NAME.get(name) or find_override(name)
        is_changed = "sasl.oauthbearer." in name and setting is not None and value != setting.default
        is_handler = str(value).endswith((".OAuthBearerValidatorCallbackHandler", ".OAuthBearerLoginCallbackHandler"))
        # An empty URL counts too, since Docker Compose turns an unset variable into one.
        if is_changed or is_handler or name.endswith(JWKS_URL):
            yield name
    yield from (option for option in module.options if _ABOUT_SIGNATURES.search(option) and not option.startswith("unsecured"))


def checks_signatures(config: BrokerConfig, listener: str) -> bool:
    """Whether this SASL listener offers OAUTHBEARER with signed tokens."""
    mechanisms = map(str.upper, config.listener_value(listener, ENABLED))
    return OAUTHBEARER in mechanisms and bool(config.listener_value(listener, JWKS_URL, OAUTHBEARER))


def _signed_bearer_factory(value: Callable[[str], Any], listener: str, clock: Clock) -> Callable[[], Mechanism]:
    if value(JWKS_URL).partition(":")[0] not in ("https", "http", "file"):
        raise ConfigError(f"the listener {listener} has OAUTHBEARER: set {JWKS_URL} to the https or file URL of the signing keys")
    if value(SERVER_HANDLER) == UNSECURED_VALIDATOR:
        raise ConfigError(
            f"the listener {listener} has both {JWKS_URL} and the {SERVER_HANDLER} for unsigned tokens: "
            "remove one, or give it the prefix of the listener that it is for"
        )
    try:
        import cryptography  # noqa: F401, PLC0415 - without it, PyJWT would find no usable key

        from tinykraft.sasl.oauthbearer import BearerMechanism, Expectations, KeySet  # noqa: PLC0415 - an extra

        keys = KeySet(value(JWKS_URL), value("sasl.oauthbearer.jwks.endpoint.refresh.ms"), clock)
    except ImportError:
        raise ConfigError("OAUTHBEARER needs PyJWT and cryptography: pip install PyJWT cryptography") from None
    except (OSError, ValueError) as error:
        raise ConfigError(f"{JWKS_URL}={value(JWKS_URL)} cannot be used: {error}") from None
    expected = Expectations(
        keys,
        audiences=value("sasl.oauthbearer.expected.audience"),
        issuer=value("sasl.oauthbearer.expected.issuer"),
        clock_skew_s=value("sasl.oauthbearer.clock.skew.seconds"),
        user_claim=value("sasl.oauthbearer.sub.claim.name"),
    )
    return partial(BearerMechanism, expected, clock)


def _login(config: BrokerConfig, listener: str, mechanism: str, randomness: Randomness) -> SaslLogin:
    modules = login_modules(config, listener, mechanism)
    if mechanism == OAUTHBEARER:
        given = {setting.name: config.listener_value(listener, setting.name, mechanism) for setting in OAUTH_CLIENT_SETTINGS}
        texts = {name: value.value if isinstance(value, Password) else value for name, value in given.items()}
        if not texts[spelling.TOKEN_URL] and not config.listener_value(listener, JWKS_URL, mechanism):
            return _unsigned_login(modules, listener)
        return _bearer_login(spelling.sasl_for_librdkafka(texts, modules[0] if modules else None))
    options = next(
        (module.options for module in modules if module.options.get("username") and module.options.get("password")), None
    )
    if options is None:
        raise ConfigError(
            f"this node has no login for the listener {listener} of other nodes: "
            f'add username="…" password="…" to {override_name(listener, JAAS_CONFIG, mechanism)}'
        )
    if mechanism == PLAIN:
        return PlainLogin(options["username"], options["password"])
    return ScramLogin(mechanism, options["username"], options["password"], lambda: randomness.uuid4().hex)


def _unsigned_login(modules: list[jaas.LoginModule], listener: str) -> SaslLogin:
    try:
        tokens = UnsignedTokens.from_jaas(modules[0].options if modules else {})
    except ValueError as error:
        raise ConfigError(f"between nodes, {error}") from None
    if tokens is None:
        raise ConfigError(
            f"this node has no login for the listener {listener} of other nodes: set {spelling.TOKEN_URL}, or for "
            f'unsigned tokens add unsecuredLoginStringClaim_sub="…" to {override_name(listener, JAAS_CONFIG, OAUTHBEARER)}'
        )
    return tokens.login()


def _bearer_login(settings: Mapping[str, str]) -> SaslLogin:
    from tinykraft_wire.client.access_tokens import AccessTokens  # noqa: PLC0415 - an HTTP client, and a thread

    from tinykraft.network.background_job import BackgroundJob  # noqa: PLC0415

    try:
        tokens = AccessTokens.of(settings)
    except ValueError as error:
        raise ConfigError(f"between nodes, {error}") from None
    job = BackgroundJob("get this node's access token", tokens.refresh)

    def token() -> str | None:
        if tokens.is_due:
            job.start()
        return tokens.current()

    return BearerLogin(token, spelling.extensions_of(settings))
