"""Distinguishes a new database from an upgraded or restored one, for receivers of Django's signal `post_migrate`."""

from collections.abc import Sized

from django.db import connections
from django.db.migrations.executor import MigrationExecutor


def is_first_migration(using: str, plan: Sized | None) -> bool:
    """Return whether `plan` has applied all migrations to an empty database. A restore does not send that signal."""
    return plan is not None and len(plan) == len(MigrationExecutor(connections[using]).loader.graph.nodes)
