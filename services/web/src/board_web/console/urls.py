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

urlpatterns = [
    path("console", views.show_map),
    path("console/topics", topic_pages.show_all),
    path("console/topics/<str:topic>", topic_pages.show),
    path("console/topics/<str:topic>/<int:partition>", record_pages.show),
    path("console/groups", group_pages.show_all),
    # The name of a group may contain any character.
    path("console/groups/<path:group>", group_pages.show),
    path("console/queues", queue_pages.show),
    path("console/transactions", transaction_pages.show),
    path("console/quorum", group_pages.show_quorum),
    path("console/journey/<id:article_id>", journey_pages.show),
    path("console/outbox", letter_pages.show_outbox),
    path("console/dead-letters", letter_pages.show),
    path("console/dead-letters/<str:topic>/<int:partition>/<int:offset>", letter_pages.decide),
]
