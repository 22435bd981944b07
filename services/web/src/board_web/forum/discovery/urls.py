"""URL routes of the feeds, sitemap, robots.txt and manifest. `declare` attaches the rule for who may access each route."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.forum.discovery import crawlers, feeds, home_screen
from board_web.shared.ui.reading import accepts_tokens

app_name = "discovery"
urlpatterns = [
    path("feed.atom", declare(Rule.POSTS, accepts_tokens(feeds.newest)), name="feed"),
    path("b/<slug:slug>.atom", declare(Rule.POSTS, accepts_tokens(feeds.of_board)), name="board-feed"),
    path("popular.atom", declare(Rule.POSTS, accepts_tokens(feeds.popular)), name="popular-feed"),
    path("robots.txt", declare(Rule.OPEN, crawlers.robots), name="robots"),
    path("manifest.webmanifest", declare(Rule.OPEN, home_screen.manifest), name="manifest"),
    path("icon-<int:side>.png", declare(Rule.OPEN, home_screen.icon), name="icon"),
    path("sitemap.xml", declare(Rule.POSTS, crawlers.sitemap), name="sitemap"),
    path("sitemap-newest.xml", declare(Rule.POSTS, crawlers.sitemap_part), name="sitemap-newest"),
    path("sitemap-<id:before>.xml", declare(Rule.POSTS, crawlers.sitemap_part), name="sitemap-before"),
]
