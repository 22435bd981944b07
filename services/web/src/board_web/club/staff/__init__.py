"""The staff area's own pages: the overview with its checklist, the site's settings, and the state of the system."""
