"""The settings of the Django REST framework and of its OpenAPI generator, which are part of `servicekit.settings`.

They stand apart because they read no environment variable, so that `preloading` can use them before the service is known.
"""

from typing import Any

REST_FRAMEWORK: dict[str, Any] = {
    "DEFAULT_RENDERER_CLASSES": ["rest_framework.renderers.JSONRenderer"],
    "DEFAULT_CONTENT_NEGOTIATION_CLASS": "servicekit.rest.negotiation.ProblemAwareNegotiation",
    "DEFAULT_PARSER_CLASSES": ["servicekit.rest.parsing.StrictJsonParser"],
    # Responses are always JSON, so DRF must not interpret a query parameter `format`.
    "URL_FORMAT_OVERRIDE": None,
    "DEFAULT_AUTHENTICATION_CLASSES": ["servicekit.rest.identity.TokenAuthentication"],
    "DEFAULT_PERMISSION_CLASSES": ["rest_framework.permissions.IsAuthenticatedOrReadOnly"],
    "UNAUTHENTICATED_USER": None,
    "DEFAULT_SCHEMA_CLASS": "drf_spectacular.openapi.AutoSchema",
    "EXCEPTION_HANDLER": "servicekit.rest.problems.handle",
}
SPECTACULAR_SETTINGS: dict[str, Any] = {
    "VERSION": "1",
    "SERVE_INCLUDE_SCHEMA": False,
    # PATCH requests have their own serializers, which declare the optional fields.
    "COMPONENT_SPLIT_PATCH": False,
    "POSTPROCESSING_HOOKS": [
        "servicekit.rest.openapi.add_title",
        "servicekit.rest.openapi.require_bodies",
        "servicekit.rest.openapi.add_problems",
        "servicekit.rest.unknown_names.describe",
    ],
}
