"""Decides which of a project's databases have an outbox, and which of them a caller's transaction is on (ADR 0075).

`publish` writes events to the outbox table, and the relay sends them to Kafka. Both use the same list, so nothing is written
where no relay reads. The list depends only on the settings. The outbox never asks the routers where to read, because a replica
may not know yet which rows have been sent.
"""

import asyncio
import contextvars
import threading
import warnings
from contextlib import suppress
from functools import cache
from typing import Any

from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.db import DEFAULT_DB_ALIAS, connections, router
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.models import Model
from django.db.transaction import TransactionManagementError
from django.dispatch import receiver

from servicekit.config.project import service_setting

SETTING = "OUTBOX_DATABASES"
# The values of `connection.vendor` on which the SQL of the outbox and the inbox works. Backends such as PostGIS inherit theirs.
VENDORS = ("sqlite", "postgresql")


class MissingTransactionWarning(RuntimeWarning):
    """An event or a task was written while only a test's own transaction was open. Outside the test, that call fails."""


@cache
def aliases() -> tuple[str, ...]:
    """Return the aliases of the databases with an outbox: OUTBOX_DATABASES, or else those that the routers write to.

    A service with the setting REPUBLISH compares Kafka with its default database, so only that one has an outbox. Raises
    ImproperlyConfigured if the setting is invalid or conflicts with REPUBLISH, or if the routers allow no outbox.
    """
    names, republishes = getattr(settings, SETTING, None), service_setting("REPUBLISH")
    if names is None:
        names = [DEFAULT_DB_ALIAS] if republishes else _routed()
    elif not isinstance(names, list | tuple) or not names or not all(alias in list(connections) for alias in names):
        raise ImproperlyConfigured(f"{SETTING} must be a list of names in DATABASES ({', '.join(connections)}), found {names!r}")
    unique_names = tuple(dict.fromkeys(names))
    if republishes and unique_names != (DEFAULT_DB_ALIAS,):
        raise ImproperlyConfigured(f'REPUBLISH compares the log with the default database alone; set {SETTING} = ["default"]')
    return unique_names


def main() -> str:
    """Return the alias that is used where the caller names none: the first of `aliases`."""
    return aliases()[0]


def is_presumed(alias: str) -> bool:
    """Return whether this secondary database is listed only because routers write to it, so that it may have no outbox."""
    return alias != main() and getattr(settings, SETTING, None) is None


def of_transaction(using: str | None, what: str, *, is_needed: bool = True, function: str = "function") -> str:
    """Return the alias of the caller's transaction: `using`, or a database with an open transaction, preferably the main one.

    Raises TransactionManagementError if `is_needed` and none is open, or if the choice is ambiguous, and ImproperlyConfigured if
    the database is unknown or has no outbox. `what` and `function` only word the errors: "an event is published", "publish".

    Warns if `is_needed` and only a test's own transaction is open. The warning points at the line that has called `function`.
    """
    if using is not None and using not in list(connections):
        raise ImproperlyConfigured(f"using must be a name in DATABASES ({', '.join(connections)}), found {using!r}")
    alias = _in_transaction(what) if using is None else using
    args = "" if alias == DEFAULT_DB_ALIAS else f"using={alias!r}"
    if is_needed and not connections[alias].in_atomic_block:
        if _is_async():
            raise TransactionManagementError(
                f"{what} in a transaction, which async code cannot reach directly. In an async handler, write "
                f"`await sync_to_async({function})(...)`. Elsewhere, pass sync_to_async a function that opens "
                "transaction.atomic() and also changes the rows"
            )
        raise TransactionManagementError(
            f"{what} in the transaction that changes the rows: inside of transaction.atomic({args}) or unit_of_work({args})"
        )
    if alias not in aliases() and connections[alias].vendor not in VENDORS:
        raise ImproperlyConfigured(
            f"{what} in a transaction on the database {alias!r}, which is {connections[alias].vendor}. "
            "Only SQLite and PostgreSQL can have an outbox"
        )
    if alias not in aliases():
        raise ImproperlyConfigured(
            f"{what} in a transaction on the database {alias!r}, whose outbox no relay reads. Open the transaction on "
            f"{' or '.join(map(repr, aliases()))}, or set {SETTING} = {[*aliases(), alias]!r} "
            f"and run `manage.py migrate --database {alias}`"
        )
    if is_needed and not _is_callers(connections[alias]):
        text = (
            f"{what} while only the test's own transaction is open on the database {alias!r}, so this fails in production. "
            f"Change the rows and call {function}() inside of transaction.atomic({args}) or unit_of_work({args})"
        )
        warnings.warn(text, MissingTransactionWarning, stacklevel=3)
    return alias


def has_table(alias: str) -> bool:
    """Return whether this database has the outbox table. If it has not, nothing can have been published there."""
    return _event_model()._meta.db_table in connections[alias].introspection.table_names()


def migrated() -> list[str]:
    """Return the aliases whose outbox table exists. If there is only one database with an outbox, it is not checked."""
    return [alias for alias in aliases() if len(aliases()) == 1 or has_table(alias)]


def _is_async() -> bool:
    """Return whether an event loop runs in this thread. Django's transactions then belong to other threads."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _in_transaction(what: str) -> str:
    """Return the alias of the open transaction that the caller means, or the main alias if none is open."""
    candidates = [connection for connection in connections.all(initialized_only=True) if connection.in_atomic_block]
    # Prefer databases with an outbox. If there are none, keep the others, so that the caller's error can name the database.
    candidates = [connection for connection in candidates if connection.alias in aliases()] or candidates
    # Likewise, prefer transactions that the caller has opened to those of Django's TestCase.
    candidates = [connection for connection in candidates if _is_callers(connection)] or candidates
    names = [connection.alias for connection in candidates]
    if not names or main() in names:
        return main()
    if len(names) > 1:
        raise TransactionManagementError(
            f"{what} in one transaction, and several are open ({', '.join(names)}): name the database of the rows with using="
        )
    return names[0]


def _is_callers(connection: BaseDatabaseWrapper) -> bool:
    """Return False if the only open transactions are those that Django's TestCase opens on every database."""
    return any(not getattr(block, "_from_testcase", False) for block in connection.atomic_blocks)


def _routed() -> list[str]:
    """Return the databases that the routers write to.

    They run in a new thread with an empty context, because the relay has no current request or tenant by which they could decide.
    """
    routed_aliases: list[str] = []
    if not router.routers:
        return [DEFAULT_DB_ALIAS]
    thread = threading.Thread(target=contextvars.Context().run, args=(_ask_routers, routed_aliases), name="outbox databases")
    thread.start()
    thread.join()
    if not routed_aliases:
        raise ImproperlyConfigured(f"the database routers allow an outbox nowhere; name its databases in {SETTING}")
    return routed_aliases


def _ask_routers(routed_aliases: list[str]) -> None:
    """Append the database that outbox events are routed to, and each other model's database if it may have the outbox table."""
    event_model = _event_model()
    for model in (event_model, *apps.get_models()):
        # A router that needs a tenant may raise anything without one. Such databases must be named in the setting.
        with suppress(Exception):
            alias = router.db_for_write(model)
            vendor = connections[alias].vendor
            if model is event_model:
                # An empty entry in DATABASES gets Django's dummy backend. A system check refuses other unsupported vendors.
                has_outbox = vendor != "unknown"
            else:
                has_outbox = vendor in VENDORS and router.allow_migrate_model(alias, event_model)
            if has_outbox:
                routed_aliases.append(alias)
    connections.close_all()


def _event_model() -> type[Model]:
    """Get the model by name, because `models` imports this module."""
    return apps.get_model("servicekit_outbox", "OutboxEvent")


@receiver(setting_changed)
def _forget(**_: Any) -> None:
    """Clear the cache when a test overrides settings."""
    aliases.cache_clear()
