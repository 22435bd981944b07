"""The site's own settings: its name, tagline, rules, appearance and mode."""
