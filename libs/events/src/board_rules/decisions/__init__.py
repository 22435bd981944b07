"""The public log of what staff have decided. Each service keeps the decisions about its own data. Needs `servicekit.ids`."""
