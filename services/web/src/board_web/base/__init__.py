"""The lowest layer: the site's settings, the deployment, and small helpers that know no feature."""
