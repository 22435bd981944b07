"""The web service: the board's pages, and the accounts of the people who use them."""
