"""A person's own data: a forgotten password, the e-mail address, the download, and deleting the account."""
