"""Gives each call of a handler its own context variables, as an ASGI server does for each request.

Django keeps the active language, time zone and URLconf there, and other libraries their tenant or the fields of their logs.
"""

import decimal
from contextvars import Context, copy_context

from django.core.cache import caches
from django.utils import timezone, translation


def new_context() -> Context:
    """Return a copy of the caller's context, with the project's language and time zone. Changes to it do not reach the caller."""
    # Django keeps its cache clients in the context too. Made here, they outlive the call, and so do their connections.
    caches.all()
    context = copy_context()
    context.run(_use_defaults)
    return context


def _use_defaults() -> None:
    # The caller may be a request of the admin, or a test.
    translation.deactivate()
    timezone.deactivate()
    decimal.setcontext(decimal.getcontext().copy())  # Code changes its precision in place.
