"""Posts that members keep for later. Nobody else sees them, and they are no events."""
