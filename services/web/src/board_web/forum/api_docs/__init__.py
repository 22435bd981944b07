"""The page /api, on which people try the REST API, and the OpenAPI and AsyncAPI documents of the whole board."""
