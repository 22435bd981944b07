"""URL routes of the Kafka lessons, drills and actions. `declare` attaches the rule for who may access each route."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.kafka.learn import action_pages, views

app_name = "learn"
urlpatterns = [
    path("learn", declare(Rule.SITE, views.show_lessons), name="lessons"),
    path("learn/<int:number>", declare(Rule.SITE, views.lesson), name="lesson"),
    path("console/drills", declare(Rule.SITE, views.show_drills), name="drills"),
    path("console/drills/<slug:name>", declare(Rule.SITE, views.drill), name="drill"),
    path("console/actions", declare(Rule.SITE, action_pages.actions), name="actions"),
    path("console/actions/reset/<path:group>", declare(Rule.STAFF, action_pages.reset), name="reset-offsets"),
    path("console/actions/delete/<path:group>", declare(Rule.STAFF, action_pages.delete), name="delete-group"),
    path("console/actions/send/<str:topic>", declare(Rule.STAFF, action_pages.send), name="send-record"),
]
