"""Paths of what programs read."""

from django.urls import path

from board_web.discovery import crawlers, feeds

urlpatterns = [
    path("feed.atom", feeds.newest),
    path("b/<slug:slug>.atom", feeds.of_board),
    path("popular.atom", feeds.popular),
    path("robots.txt", crawlers.robots),
    path("sitemap.xml", crawlers.sitemap),
    path("sitemap-newest.xml", crawlers.sitemap_part),
    path("sitemap-<id:before>.xml", crawlers.sitemap_part),
]
