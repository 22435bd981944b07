"""The URL patterns of every service: those of `<SERVICE>.urls`, its OpenAPI document and its health checks.

Errors are problem+json. A service that serves pages imports `urlpatterns` into its own ROOT_URLCONF, with other error handlers.
"""

from django.conf import settings
from django.urls import include, path
from drf_spectacular.views import SpectacularAPIView

from servicekit.runtime import health

handler400 = "servicekit.rest.problems.bad_request"
handler404 = "servicekit.rest.problems.not_found"
handler500 = "servicekit.rest.problems.server_error"

urlpatterns = [
    path("", include(f"{settings.SERVICE}.urls")),
    path("v1/openapi", SpectacularAPIView.as_view()),
    path("livez", health.livez),
    path("readyz", health.readyz),
]
