"""The system check that refuses `servicekit.consuming` in INSTALLED_APPS, where it would silently give the worker no consumer.

Django accepts any package as an app. This package registers the check when it is imported, so the check needs no other app.
"""

from typing import Any

from django.apps import apps
from django.core.checks import CheckMessage, Error, register

TAG = "servicekit_apps"


@register(TAG)
def check_not_installed(**_: Any) -> list[CheckMessage]:
    if not apps.is_installed("servicekit.consuming"):
        return []
    text = "servicekit.consuming is not a Django app, and gives the worker no consumer."
    return [Error(text, 'Replace it with "servicekit.projections" in INSTALLED_APPS.', id="servicekit.E009")]
