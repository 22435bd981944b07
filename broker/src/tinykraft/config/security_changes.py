"""Refuses the changes of security settings that would be stored without taking effect, although Apache Kafka applies them.

Only the key store and trust store of a TLS listener change at run time. A success for any other change would make an operator
believe that a password is withdrawn, or that certificates are demanded (docs/adr/0108).
"""

import re
from collections.abc import Mapping

from tinykraft.config.broker import CLIENT_AUTH, BrokerConfig
from tinykraft.config.dynamic import definition
from tinykraft.config.later import base_name, is_tuning, later_setting
from tinykraft.config.listeners import override_name
from tinykraft.config.security import STORE_SETTINGS
from tinykraft.config.setting import ConfigError

ADVICE_ON_STORED = (
    "put the value that you want into the broker's file or variables, restart it, "
    "and remove the stored one with `tinykraft configs --alter --broker ID --delete-config NAME`"
)
_STORES = frozenset(setting.name for setting in STORE_SETTINGS)
# Words are matched in place of known names, because a misspelt name would be stored without effect too.
_SECURITY = re.compile(
    r"(^|[._-])(ssl|tls|sasl|jaas|keystore|truststore|authorizer|acls?|principal|security|super|reauth|listeners)([._-]|$)"
    r"|policy\.class|per\.ip\.overrides",
    re.IGNORECASE,
)


def is_security_setting(name: str) -> bool:
    """Whether the name decides who gets in. The settings of Kerberos and the timeouts of logins do not."""
    base = base_name(name)
    return bool(_SECURITY.search(base)) and not (base.startswith("sasl.") and is_tuning(base))


def check_security_change(name: str, broker: str, config: BrokerConfig) -> None:
    """Raise ConfigError if this security setting would not take effect. `broker` is a node id, or empty for all brokers."""
    base = base_name(name)
    if base in _STORES:
        if broker and base != name:  # The controller refuses the other forms, and says which one is needed.
            _check_store_change(name, broker, config)
    elif definition(name).type == "unknown" or later_setting(base):
        raise _refusal(name, "This broker has no such setting, so the change would not take effect.")
    else:
        raise _refusal(
            name, "The change would not take effect. Make it in the broker's file or variables, and restart the broker."
        )


def _check_store_change(name: str, broker: str, config: BrokerConfig) -> None:
    if broker != str(config.node_id):
        raise _refusal(name, f"Send the change to broker {broker} itself, which must check that it can use the store.")
    names = [override_name(listener, base_name(name)) for listener in config.tls_listener_names]
    if name.lower() not in names:
        advice = f"Use {' or '.join(names)}" if names else "Give a listener TLS in the broker's file, and restart the broker"
        raise _refusal(name, f"It names no listener with TLS, so the change would not take effect. {advice}.")


def _refusal(name: str, advice: str) -> ConfigError:
    return ConfigError(f"Cannot update these configs dynamically: [{name}]. {advice}")  # It begins as Kafka's message does.


def stored_value(config: BrokerConfig, stored: Mapping[str, str], listener: str, name: str, mechanism: str = "") -> str | None:
    """Return the text that is stored for a listener's setting, or None if there is none, or the file has a more specific one."""
    by_name = {key.lower(): text for key, text in stored.items()}
    keys = [override_name(listener, name, mechanism), override_name(listener, name)]
    if name != CLIENT_AUTH or not config.security_protocol(listener).uses_sasl:  # As in Kafka (KIP-684).
        keys.append(name)
    for key in keys:
        if key in by_name or key in config.given:
            return by_name.get(key)
    return None
