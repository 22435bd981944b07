"""Tells a new database from an upgraded or a restored one, for receivers of Django's signal `post_migrate`."""

from collections.abc import Sized

from django.db import connections
from django.db.migrations.executor import MigrationExecutor


def is_first_migration(using: str, plan: Sized | None) -> bool:
    """Whether `plan` has led from an empty database to the newest schema. A restore makes its tables without that signal."""
    return plan is not None and len(plan) == len(MigrationExecutor(connections[using]).loader.graph.nodes)
