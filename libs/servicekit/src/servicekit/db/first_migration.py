"""Distinguishes a new database from an upgraded or restored one, for receivers of Django's signal `post_migrate`."""

from collections.abc import Sized

from django.db import connections
from django.db.migrations.executor import MigrationExecutor


def is_first_migration(using: str, plan: Sized | None) -> bool:
    """Return whether the signal's `plan` has all migrations, so the database was empty. A restore sends no `post_migrate`."""
    return plan is not None and len(plan) == len(MigrationExecutor(connections[using]).loader.graph.nodes)
