"""Paths of what programs read."""

from django.urls import path

from board_web.discovery import crawlers, feeds

app_name = "discovery"
urlpatterns = [
    path("feed.atom", feeds.newest, name="feed"),
    path("b/<slug:slug>.atom", feeds.of_board, name="board-feed"),
    path("popular.atom", feeds.popular, name="popular-feed"),
    path("robots.txt", crawlers.robots, name="robots"),
    path("sitemap.xml", crawlers.sitemap, name="sitemap"),
    path("sitemap-newest.xml", crawlers.sitemap_part, name="sitemap-newest"),
    path("sitemap-<id:before>.xml", crawlers.sitemap_part, name="sitemap-before"),
]
