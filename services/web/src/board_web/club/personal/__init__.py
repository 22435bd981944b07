"""A user's own data: password resets, the e-mail address, the data export, and deleting the account."""
