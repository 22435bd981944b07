"""URL routes of the API's page and documents. The OpenAPI document is OPEN to everybody, like that of each service."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.forum.api_docs import swagger_ui, views

app_name = "api_docs"
urlpatterns = [
    path("api", declare(Rule.SITE, views.show_page), name="page"),
    path("api/openapi.json", declare(Rule.OPEN, views.show_openapi), name="openapi"),
    path("api/asyncapi.json", declare(Rule.SITE, views.show_asyncapi), name="asyncapi"),
    path("api/swagger-ui/<str:name>", declare(Rule.OPEN, swagger_ui.serve), name="swagger-ui"),
]
