"""The read-view service. It serves articles together with their counts and their writer's name, in one request.

This is the read side of CQRS. The service has no database and no models. Its worker consumes the events of the other services,
and builds a projection from them: a denormalized copy in Valkey that can be rebuilt from Kafka's log. `consumers.py` says what
each event changes, `selectors.py` reads the result, and `fallback.py` fetches what is not there yet.
"""
