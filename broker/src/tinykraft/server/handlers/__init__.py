"""One module for each Kafka API. Its `handle(request, context, broker)` returns a response, or arranges to respond later."""
