"""Atom feeds, the sitemap, robots.txt and the web app manifest."""
