"""System checks that refuse two settings with which the worker would silently run no consumer, or the wrong one.

Django accepts any package as an app. This package registers the checks when it is imported, so they need no other app.
"""

from typing import Any

from django.apps import apps
from django.conf import settings
from django.core.checks import CheckMessage, Error, register

TAG = "servicekit_apps"


@register(TAG)
def check_not_installed(**_: Any) -> list[CheckMessage]:
    if not apps.is_installed("servicekit.consuming"):
        return []
    text = "servicekit.consuming is not a Django app, and gives the worker no consumer."
    return [Error(text, 'Replace it with "servicekit.projections" in INSTALLED_APPS.', id="servicekit.E009")]


@register(TAG)
def check_no_projection_setting(**_: Any) -> list[CheckMessage]:
    # In a project without that app, the setting is somebody else's.
    if not apps.is_installed("servicekit.projections") or getattr(settings, "PROJECTION", None) is None:
        return []
    hint = "Remove it, and make the DocumentProjection the attribute `projection` of your AppConfig."
    return [Error("The setting PROJECTION has no effect.", hint, id="servicekit.E010")]
