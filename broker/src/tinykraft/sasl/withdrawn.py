"""Refuses the logins that a SASL setting in the metadata has withdrawn.

Releases up to 1.4.0 confirmed and stored such changes, and never applied them. A stored value cannot replace the file's, because
the file may be the newer of the two. So a login must pass both, until the operator deletes the stored value.
"""

import logging
from collections.abc import Mapping
from functools import partial

from tinykraft_wire.client import jaas
from tinykraft_wire.client.login import PLAIN

from tinykraft.config import BrokerConfig
from tinykraft.config.security_changes import ADVICE_ON_STORED, stored_value
from tinykraft.sasl.listeners import ENABLED, JAAS_CONFIG, MODULES, Offer, login_modules, mechanism_setting, plain_passwords
from tinykraft.sasl.mechanisms import PlainMechanism

log = logging.getLogger("tinykraft.config")


def remaining_offers(
    offers: Mapping[str, Offer], config: BrokerConfig, stored: Mapping[str, str], listener: str, *, serves_nodes: bool
) -> dict[str, Offer]:
    """Return the offers without what is withdrawn. If the listener `serves_nodes`, their login stays, or the cluster stops."""
    of_nodes = config.value(mechanism_setting(config, listener)).upper() if serves_nodes else None
    remaining = dict(offers)
    if (enabled := stored_value(config, stored, listener, ENABLED)) is not None:
        kept = {of_nodes, *(name.strip().upper() for name in enabled.split(","))}
        remaining = {name: offer for name, offer in offers.items() if name in kept}
        _log_refused(listener, ENABLED, [name for name in offers if name not in kept])
    if PLAIN in remaining and (entry := _stored_entry(config, stored, listener)) is not None:
        modules = login_modules(config, listener, PLAIN)
        node_user = modules[0].options.get("username") if of_nodes == PLAIN else None
        passwords = plain_passwords(modules, listener)
        agreed = {
            user: password
            for user, password in passwords.items()
            if user == node_user or entry.options.get(f"user_{user}") == password.value
        }
        remaining[PLAIN] = remaining[PLAIN]._replace(begin=partial(PlainMechanism, agreed))
        _log_refused(listener, JAAS_CONFIG, [user for user in passwords if user not in agreed])
    return remaining


def _stored_entry(config: BrokerConfig, stored: Mapping[str, str], listener: str) -> jaas.LoginModule | None:
    """Return the stored JAAS entry for PLAIN. A text that is no such entry says nothing about its users."""
    try:
        entry = jaas.parse_module(stored_value(config, stored, listener, JAAS_CONFIG, PLAIN) or "")
    except jaas.JaasError:
        return None
    return entry if entry.name == MODULES[PLAIN] else None


def _log_refused(listener: str, setting: str, names: list[str]) -> None:
    if names:
        log.error("the listener %s refuses %s, as its stored %s does: %s", listener, ", ".join(names), setting, ADVICE_ON_STORED)
