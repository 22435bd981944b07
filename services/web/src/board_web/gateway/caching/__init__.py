"""Web's cache, which lets most reads end before they reach Django (ADR 0203).

`store` holds the entries and the rule by which they end, and `follower` applies the feed of changes to it. `layer` caches whole
HTTP responses there. The pages keep their own rules in `forum.pages`: `guest_pages` and `member_cache`.
"""
