"""URL routes of the console's pages that apply to any Kafka cluster, which `./board console` serves too."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.kafka.console import (
    chart_library,
    group_pages,
    record_pages,
    search_pages,
    single_record_pages,
    topic_pages,
    transaction_pages,
    views,
)

app_name = "console"
urlpatterns = [
    path("console", declare(Rule.SITE, views.show_map), name="map"),
    path("console/topics", declare(Rule.SITE, topic_pages.show_all), name="topics"),
    path("console/topics/<str:topic>", declare(Rule.SITE, topic_pages.show), name="topic"),
    path("console/topics/<str:topic>/<int:partition>", declare(Rule.SITE, record_pages.show), name="partition"),
    path("console/topics/<str:topic>/<int:partition>/<int:offset>", declare(Rule.SITE, single_record_pages.show), name="record"),
    path("console/topics/<str:topic>/search", declare(Rule.SITE, search_pages.show), name="search"),
    path("console/groups", declare(Rule.SITE, group_pages.show_all), name="groups"),
    # The id of a group may contain any character (`group_paths`).
    path("console/groups/<path:group>", declare(Rule.SITE, group_pages.show), name="group"),
    path("console/history", declare(Rule.SITE, group_pages.show_history), name="history"),
    path("console/chart.js", declare(Rule.SITE, chart_library.serve), name="chart-library"),
    path("console/transactions", declare(Rule.SITE, transaction_pages.show), name="transactions"),
    path("console/quorum", declare(Rule.SITE, group_pages.show_quorum), name="quorum"),
]
