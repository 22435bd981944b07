"""URL routes of the member list, profiles and blocks. `declare` attaches the rule for who may access each route."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.forum.members import blocking, views

app_name = "members"
urlpatterns = [
    path("members", declare(Rule.SITE, views.show_list), name="list"),
    path("members/names", declare(Rule.SITE, views.suggest), name="names"),
    path("members/<id:user_id>/picture/<slug:picture_hash>", declare(Rule.SITE, views.show_picture), name="picture"),
    path("members/<id:user_id>/approve", declare(Rule.STAFF, views.approve), name="approve"),
    path("settings/profile", declare(Rule.OWN, views.edit), name="edit"),
    path("u/<str:name>/block", declare(Rule.OWN, blocking.block), name="block"),
    path("settings/blocks", declare(Rule.OWN, blocking.show_blocks), name="blocks"),
]
