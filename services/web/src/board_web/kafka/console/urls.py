"""URL routes of the Kafka console. With Rule.SITE, a visitor must be allowed to read the site; the views check the rest."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.kafka.console import (
    api,
    cluster_urls,
    dead_letter_pages,
    journey_pages,
    queue_pages,
)

app_name = "console"
urlpatterns = [
    *cluster_urls.urlpatterns,
    path("v1/console/groups", declare(Rule.SITE, api.GroupsView.as_view()), name="api-groups"),
    path("console/queues", declare(Rule.SITE, queue_pages.show), name="queues"),
    path("console/journey/<id:article_id>", declare(Rule.SITE, journey_pages.show), name="journey"),
    path("console/outbox", declare(Rule.SITE, dead_letter_pages.show_outbox), name="outbox"),
    path("console/dead-letters", declare(Rule.SITE, dead_letter_pages.show), name="dead-letters"),
    path(
        "console/dead-letters/<str:topic>/<int:partition>/<int:offset>",
        declare(Rule.STAFF, dead_letter_pages.decide),
        name="dead-letter",
    ),
]
