"""One module per API, each with `handle(request, context, broker)`: a plain function that responds, or arranges a response."""
