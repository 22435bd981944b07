"""URL routes of the Kafka lessons and drills. `declare` attaches the rule for who may access each route."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.learn import views

app_name = "learn"
urlpatterns = [
    path("learn", declare(Rule.SITE, views.show_lessons), name="lessons"),
    path("learn/<int:number>", declare(Rule.SITE, views.lesson), name="lesson"),
    path("console/drills", declare(Rule.SITE, views.show_drills), name="drills"),
    path("console/drills/<slug:name>", declare(Rule.SITE, views.drill), name="drill"),
]
