"""Authorization: the permission checks that handlers make, and Kafka's StandardAuthorizer, which decides them by ACLs."""
