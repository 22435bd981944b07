"""Paths of the console."""

from django.urls import path

from board_web.console import (
    group_pages,
    journey_pages,
    letter_pages,
    queue_pages,
    record_pages,
    topic_pages,
    transaction_pages,
    views,
)

app_name = "console"
urlpatterns = [
    path("console", views.show_map, name="map"),
    path("console/topics", topic_pages.show_all, name="topics"),
    path("console/topics/<str:topic>", topic_pages.show, name="topic"),
    path("console/topics/<str:topic>/<int:partition>", record_pages.show, name="partition"),
    path("console/groups", group_pages.show_all, name="groups"),
    # The name of a group may contain any character.
    path("console/groups/<path:group>", group_pages.show, name="group"),
    path("console/queues", queue_pages.show, name="queues"),
    path("console/transactions", transaction_pages.show, name="transactions"),
    path("console/quorum", group_pages.show_quorum, name="quorum"),
    path("console/journey/<id:article_id>", journey_pages.show, name="journey"),
    path("console/outbox", letter_pages.show_outbox, name="outbox"),
    path("console/dead-letters", letter_pages.show, name="dead-letters"),
    path("console/dead-letters/<str:topic>/<int:partition>/<int:offset>", letter_pages.decide, name="dead-letter"),
]
