"""A Django app for the public moderation log. Each service stores the decisions about its own data. Needs `servicekit.ids`."""
