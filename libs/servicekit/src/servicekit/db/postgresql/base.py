"""The backend that Django loads. It connects through `SessionConnection`, which sets our timeouts even behind PgBouncer."""

from types import SimpleNamespace
from typing import Any

import psycopg
from django.db.backends.postgresql import base

from servicekit.db.postgresql.sessions import SessionConnection


class DatabaseWrapper(base.DatabaseWrapper):
    # Django uses `Database` as the driver module. This is a copy of psycopg's namespace in which only `connect` is replaced.
    Database: Any = SimpleNamespace(**vars(psycopg) | {"connect": SessionConnection.connect})

    def __init__(self, settings_dict: dict[str, Any], *args: Any, **kwargs: Any) -> None:
        if pool := settings_dict["OPTIONS"].get("pool"):  # A pool opens its connections itself, so it needs the class.
            settings_dict["OPTIONS"]["pool"] = {"connection_class": SessionConnection, **({} if pool is True else pool)}
        super().__init__(settings_dict, *args, **kwargs)
