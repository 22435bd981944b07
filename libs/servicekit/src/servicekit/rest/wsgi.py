"""Builds a service's WSGI application, for its `wsgi.py`."""

from typing import TYPE_CHECKING

from django import db
from django.core import signals, wsgi
from django.core.exceptions import ImproperlyConfigured

from servicekit.config import kafka_config
from servicekit.config.project import valkey_url
from servicekit.db.pooled import use_pools
from servicekit.runtime import valkey_requirements

if TYPE_CHECKING:
    from servicekit.rest.headers import Application

NO_DATABASE = "django.db.backends.dummy"  # Django puts this engine in place of an empty setting DATABASES.


def get_wsgi_application() -> "Application":
    """Return Django's WSGI application, prepared for a service. Call it in the service's `wsgi.py`, in place of Django's."""
    return prepared(wsgi.get_wsgi_application())


def prepared(application: "Application") -> "Application":
    """Give an application pooled database connections and a limit on the length of request headers, unless it has them.

    A wrong setting stops the server now, and not at some request: this raises ImproperlyConfigured or SystemExit. It starts no
    thread, so the server may fork afterwards. `startup` starts them before each process's first request.
    """
    if getattr(application, "is_prepared", False):
        return application
    from servicekit.rest import headers, identity  # noqa: PLC0415 - the REST framework needs Django to be set up first

    use_pools()
    _skip_database_signals_if_unused()
    identity.public_key()
    kafka_config.client_file()
    if (url := valkey_url()) and (faults := valkey_requirements.wrong_settings(url)):
        raise ImproperlyConfigured("\n".join(faults))
    bounded = headers.bounded(application)
    vars(bounded)["is_prepared"] = True
    return bounded


def _skip_database_signals_if_unused() -> None:
    """Django checks its database connections before and after each request, even in a service that has no database."""
    if all(database["ENGINE"] == NO_DATABASE for database in db.connections.settings.values()):
        signals.request_started.disconnect(db.reset_queries)
        signals.request_started.disconnect(db.close_old_connections)
        signals.request_finished.disconnect(db.close_old_connections)
