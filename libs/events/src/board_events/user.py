"""Events of user accounts, on user-topic. Owned by the web service, which stores the accounts.

`user.updated` has the account's whole standing after a decision: staff or not, and its suspension, which ends by itself at
`suspended_until`.
`user.deleted` has a newer version than every other event of the account, and only its id: readers forget the name.
`user.decided` is a row of web's log of decisions that changes no account: staff have dismissed the reports of members. Its
subject is the decision.
"""

SOURCE = "board/web"
USER = "user"
CREATED, UPDATED, DELETED = "user.created", "user.updated", "user.deleted"
DECISION, DECIDED = "decision", "user.decided"
