"""The main pages of the board. This app stores nothing: its data comes from the other services and from `accounts`."""
