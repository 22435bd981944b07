"""The article service. It owns boards, articles (posts) and likes, and publishes each change of an article or like as an event.

Views (`api`) validate and serialize. `services.py` has the rules for writing, and `selectors.py` the queries for reading.
`events.py` turns rows into events, which are saved in the same transaction as the rows (the transactional outbox pattern).
The package `upkeep` has the maintenance code, which you can skip at first.
"""
