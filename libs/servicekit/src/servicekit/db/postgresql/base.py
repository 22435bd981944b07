"""The backend that Django loads. It connects through `SessionConnection`, which sets our timeouts even behind PgBouncer."""

import json
from functools import partial
from types import SimpleNamespace
from typing import Any

import psycopg
from django.db.backends.postgresql import base, operations
from psycopg.types.json import Jsonb

from servicekit.db.postgresql.sessions import SessionConnection


class DatabaseOperations(operations.DatabaseOperations):
    def adapt_json_value(self, value: Any, encoder: Any) -> Any:
        # A database in SQL_ASCII, which `initdb` makes without a locale, stores any text but refuses JSON's Unicode escapes.
        return Jsonb(value, dumps=partial(json.dumps, cls=encoder, ensure_ascii=False))


class DatabaseWrapper(base.DatabaseWrapper):
    ops_class = DatabaseOperations
    # Django uses `Database` as the driver module. This is a copy of psycopg's namespace in which only `connect` is replaced.
    Database: Any = SimpleNamespace(**vars(psycopg) | {"connect": SessionConnection.connect})

    def __init__(self, settings_dict: dict[str, Any], *args: Any, **kwargs: Any) -> None:
        if pool := settings_dict["OPTIONS"].get("pool"):  # A pool opens its connections itself, so it needs the class.
            settings_dict["OPTIONS"]["pool"] = {"connection_class": SessionConnection, **({} if pool is True else pool)}
        super().__init__(settings_dict, *args, **kwargs)
