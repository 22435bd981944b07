"""The REST API: DRF serializers and views, in one module for each kind of resource. Start with `comments`."""
