"""A user's own data and mail: password resets, notification mail, the data export, and deleting the account."""
