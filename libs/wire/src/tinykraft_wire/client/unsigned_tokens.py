"""Creates the unsigned JWTs that a test broker accepts with OAUTHBEARER (KIP-255), from Java's or librdkafka's settings.

The options are those of Java's ``OAuthBearerUnsecuredLoginCallbackHandler``, and `sasl.oauthbearer.config` of librdkafka.
"""

import base64
import json
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from tinykraft_wire.client.login import BearerLogin

_ENABLE, _CONFIG = "enable.sasl.oauthbearer.unsecure.jwt", "sasl.oauthbearer.config"


@dataclass(frozen=True)
class UnsignedTokens:
    """The claims and lifetime of a client's unsigned tokens. `user_claim` and `scope_claim` are keys of `claims`."""

    claims: Mapping[str, Any]
    user_claim: str
    scope_claim: str
    lifetime_s: float
    extensions: Mapping[str, str]

    def __post_init__(self) -> None:
        if not self.claims.get(self.user_claim):
            raise ValueError(
                f'an unsigned token needs a user: set unsecuredLoginStringClaim_{self.user_claim}="…" in sasl.jaas.config, '
                f"or {_CONFIG}=principal=…"
            )

    @classmethod
    def from_jaas(cls, options: Mapping[str, str]) -> "UnsignedTokens | None":
        """Read the `unsecuredLogin*` options of a JAAS entry, if it has any. Raises ValueError if one is invalid."""
        if not (login_options := _with_prefix(options, "unsecuredLogin")):
            return None
        claims: dict[str, Any] = _with_prefix(login_options, "StringClaim_")
        claims |= {
            name: _number(options, f"unsecuredLoginNumberClaim_{name}") for name in _with_prefix(login_options, "NumberClaim_")
        }
        for name, text in _with_prefix(login_options, "ListClaim_").items():
            separator, items = text[:1], text[1:]  # as in ",read,write"
            claims[name] = items.split(separator) if items else []
        if claims.keys() & {"iat", "exp"}:
            raise ValueError("the claims iat and exp cannot be set in sasl.jaas.config; set unsecuredLoginLifetimeSeconds")
        user_claim, scope_claim = login_options.get("PrincipalClaimName") or "sub", login_options.get("ScopeClaimName") or "scope"
        lifetime_s = _number(options, "unsecuredLoginLifetimeSeconds")
        return cls(claims, user_claim, scope_claim, lifetime_s, _with_prefix(login_options, "Extension_"))

    @classmethod
    def from_librdkafka(cls, properties: Mapping[str, str]) -> "UnsignedTokens | None":
        """Read `sasl.oauthbearer.config`, if unsigned tokens are enabled. Raises ValueError if it is invalid."""
        if properties.get(_ENABLE, "").strip().lower() != "true":
            return None
        config = {name: value for name, _, value in (pair.partition("=") for pair in properties.get(_CONFIG, "").split())}
        user_claim, scope_claim = config.get("principalClaimName", "sub"), config.get("scopeClaimName", "scope")
        claims = {user_claim: config.get("principal"), scope_claim: config.get("scope", "").replace(",", " ").split()}
        return cls(claims, user_claim, scope_claim, _number(config, "lifeSeconds"), _with_prefix(config, "extension_"))

    def for_librdkafka(self) -> dict[str, str]:
        """Return the settings with which librdkafka makes these tokens. Raises ValueError if it cannot."""
        scope = self.claims.get(self.scope_claim, "")
        pairs = {
            "principalClaimName": self.user_claim,
            "principal": str(self.claims[self.user_claim]),
            "scopeClaimName": self.scope_claim,
            "scope": ",".join(scope) if isinstance(scope, list) else str(scope),
            "lifeSeconds": f"{self.lifetime_s:.0f}",
        } | {f"extension_{name}": value for name, value in self.extensions.items()}
        other_claims = self.claims.keys() - {self.user_claim, self.scope_claim}
        if other_claims or " " in "".join(pairs.values()):
            raise ValueError("librdkafka's unsigned tokens have only a user and scopes, and no spaces; change sasl.jaas.config")
        return {_ENABLE: "true", _CONFIG: " ".join(f"{name}={value}" for name, value in pairs.items() if value)}

    def token(self) -> str:
        """Return `HEADER.PAYLOAD.` with an empty signature. `iat` is omitted, or a broker with a slow clock would refuse it."""
        parts = ({"alg": "none"}, {**self.claims, "exp": time.time() + self.lifetime_s})
        return "".join(base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") + "." for part in parts)

    def login(self) -> BearerLogin:
        return BearerLogin(self.token, self.extensions)


def _with_prefix(options: Mapping[str, str], prefix: str) -> dict[str, str]:
    """Return the options whose names have the prefix, with the prefix removed."""
    return {name.removeprefix(prefix): value for name, value in options.items() if name.startswith(prefix)}


def _number(options: Mapping[str, str], name: str) -> float:
    """Parse a numeric option. Only a lifetime can be missing, and it defaults to an hour."""
    try:
        return float(options.get(name, 3600))
    except ValueError:
        raise ValueError(f"{name}={options[name]} is not a number") from None
