"""The views for password resets, mail settings, data exports and account deletion."""
