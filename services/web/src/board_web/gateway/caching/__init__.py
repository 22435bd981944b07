"""Web's cache, which lets most reads end before they reach Django (ADR 0203).

`store` holds the entries and the rule by which they end, and `feed_follower` applies the feed of changes to it. `response_cache`
keeps whole HTTP responses there. The pages' own rules are in `guest_pages` and `member_cache` of `forum.pages`.
"""
