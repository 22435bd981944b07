"""Decides how to treat a name that is not a broker setting of Apache Kafka 4.3.

Kafka ignores such a name, and so does this broker, with a warning. But a misspelt security setting in a file or an override
prevents the start, because the broker would be less protected than its operator believes. An environment variable may belong to
another program, so a misspelt one prevents the start only if no client has such a setting, or if a listener would accept unsigned
tokens (see `sasl.listeners`). No message shows a value, since it may be a secret.
"""

import re
import warnings
from collections.abc import Iterable
from functools import lru_cache

from tinykraft.config.definitions import BY_NAME
from tinykraft.config.later import LATER, is_ignored_by_kafka
from tinykraft.config.listeners import LISTENER_PREFIX, find_override
from tinykraft.config.setting import HIDDEN, closest, nearest
from tinykraft.config.without_effect import accepted_at_the_start, warning

JWKS_URL = "sasl.oauthbearer.jwks.endpoint.url"
# "Protective" settings: leaving one out widens access. Key stores, passwords and super users are not, as their absence denies it.
_PROTECTIVE = re.compile(
    r"authorizer\.|principal\.builder\.|.*\.policy\.class\.|connections\.max\.reauth\.ms"
    r"|ssl\.(client\.auth|cipher\.suites|enabled\.protocols|principal\.|truststore\.(location|certificates))"
    r"|sasl\.(enabled\.|server\.callback\.|oauthbearer\.(expected\.|jwks\.endpoint\.url|jwt\.validator\.|sub\.))"
)
# These resemble protective settings, but belong to clients, plugins or Confluent's server, which may share the broker's file.
_OF_OTHERS = re.compile(
    r"(admin|client|consumer|kafka|kafkastore|ldap|listeners\.https|producer|rlmm|rsm)\.(config\.)?(ssl|sasl)\.(?!.*jwks)"
    r"|(enable\.)?sasl\.oauthbearer\.(config|extensions|header\.urlencode|unsecure\.jwt|(iat|jti)\.validation\.enabled)$"
    r"|create\.cluster\.link\."
)
# These protect the broker if their value names a secure protocol.
_PROTOCOL_SETTINGS = ("listeners", "listener.security.protocol.map", "security.inter.broker.protocol")
_MISSPELT = 0.8  # The similarity, from 0 to 1, from which a name counts as a misspelling of another.
_KNOWN = [*BY_NAME, *LATER]


def is_unknown(name: str) -> bool:
    """Whether neither this broker nor Apache Kafka reads a broker setting of this name."""
    if name.startswith(LISTENER_PREFIX):
        return find_override(name) is None and LATER.isdisjoint(_suffixes(name))
    return name not in BY_NAME and name not in LATER and name != "broker.id" and not name.startswith("config.providers.")


def is_protective(name: str) -> bool:
    """Whether ignoring this setting, given without a listener's prefix, would widen access."""
    return bool(_PROTECTIVE.match(name))


def misspelt_protection(name: str, text: str) -> str | None:
    """Return the protective setting that an unknown name with this value was probably meant to be, or None."""
    if is_ignored_by_kafka(name) or _OF_OTHERS.match(name):
        return None
    dotted = re.sub(r"[_-]", ".", name.lower())
    # The prefix `listener.name.` may be misspelt too.
    has_prefix = closest(dotted.partition(".")[0], ["listener"], _MISSPELT)
    for candidate in _suffixes(dotted) if has_prefix else [dotted]:
        meant = closest(candidate, _KNOWN, _MISSPELT) or ""
        if is_protective(meant) or (meant in _PROTOCOL_SETTINGS and re.search("SSL|SASL", text.upper())):
            return meant
    return JWKS_URL if re.search("oauth|jwk|jwt", dotted) else None  # Without this URL, unsigned tokens are accepted.


def ignored_lines(names: Iterable[str]) -> list[str]:
    """Return the warnings about the unknown names among these, each with the nearest setting if there is one."""
    unknown = sorted(filter(is_unknown, names))
    lines = [
        f"{_printable(name)} is ignored, as by Apache Kafka: it is not a setting of a broker{suggestion(name)}"
        for name in unknown
        if not is_ignored_by_kafka(name)
    ]
    if familiar := [name for name in unknown if is_ignored_by_kafka(name)]:
        lines.append(f"these settings are ignored, as by Apache Kafka 4: {', '.join(familiar)}")
    return lines


def show_ignored(names: Iterable[str]) -> None:
    """Show `ignored_lines`, and the settings without effect, as Python warnings, which pytest lists in its summary.

    They bypass the warning filters, because `-W error` would otherwise refuse settings that Kafka starts with.
    """
    names = list(names)
    for line in [*warning(accepted_at_the_start(names)), *ignored_lines(names)]:
        warnings.showwarning(UserWarning(line), UserWarning, "tinykraft", 0)


@lru_cache(maxsize=128)
def suggestion(name: str) -> str:
    """Return "; did you mean NAME?" for an unknown name, or nothing if no setting is similar."""
    return nearest(name.split(".", 3)[-1] if name.startswith(LISTENER_PREFIX) else name, _KNOWN)


def _suffixes(name: str) -> list[str]:
    words = name.split(".")
    return [".".join(words[start:]) for start in range(len(words))]


def _printable(name: str) -> str:
    """Hide what may be a line of a PEM key, which is parsed as a name if the line before it lacks its backslash."""
    return HIDDEN if re.fullmatch(r"[A-Za-z0-9+/]{20,}", name) else name
