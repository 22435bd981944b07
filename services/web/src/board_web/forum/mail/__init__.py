"""The mail that the board sends: the SMTP server, subscriptions, and the text and delivery of each kind of mail."""
