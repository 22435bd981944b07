"""URL routes of the Kafka console. With Rule.SITE, a visitor must be allowed to read the site; the views check the rest."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.console import (
    api,
    chart_library,
    dead_letter_pages,
    group_pages,
    journey_pages,
    queue_pages,
    record_pages,
    search_pages,
    single_record_pages,
    topic_pages,
    transaction_pages,
    views,
)

app_name = "console"
# These pages apply to any cluster, so `./board console` serves them too.
cluster_patterns = [
    path("console", declare(Rule.SITE, views.show_map), name="map"),
    path("console/topics", declare(Rule.SITE, topic_pages.show_all), name="topics"),
    path("console/topics/<str:topic>", declare(Rule.SITE, topic_pages.show), name="topic"),
    path("console/topics/<str:topic>/<int:partition>", declare(Rule.SITE, record_pages.show), name="partition"),
    path("console/topics/<str:topic>/<int:partition>/<int:offset>", declare(Rule.SITE, single_record_pages.show), name="record"),
    path("console/topics/<str:topic>/search", declare(Rule.SITE, search_pages.show), name="search"),
    path("console/groups", declare(Rule.SITE, group_pages.show_all), name="groups"),
    # The name of a group may contain any character.
    path("console/groups/<path:group>", declare(Rule.SITE, group_pages.show), name="group"),
    path("console/history", declare(Rule.SITE, group_pages.show_history), name="history"),
    path("console/chart.js", declare(Rule.SITE, chart_library.serve), name="chart-library"),
    path("console/transactions", declare(Rule.SITE, transaction_pages.show), name="transactions"),
    path("console/quorum", declare(Rule.SITE, group_pages.show_quorum), name="quorum"),
]
urlpatterns = [
    *cluster_patterns,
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
