"""Running a club: the staff area, each member's own data, and the import and export of archives."""
