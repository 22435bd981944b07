"""The steps of reading a member list.

`staff.spreadsheets` turns a file into rows of text, an xlsx file with `workbooks`. `staff.member_list` then finds the `tables`
by their `headings`, the `columns` with names and addresses, and the `exclusions`: signs that somebody is no current member.
"""
