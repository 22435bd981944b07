"""The search service: finds articles and comments by their words."""
