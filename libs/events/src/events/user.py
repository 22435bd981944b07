"""Events of user accounts, on user-topic. Owned by the web service, which stores the accounts.

`user.deleted` has a newer version than every other event of the account, and only its id: readers forget the name.
"""

SOURCE = "board/web"
USER = "user"
CREATED, DELETED = "user.created", "user.deleted"
