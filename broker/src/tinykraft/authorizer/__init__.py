"""Who may do what: the questions that handlers ask, and Kafka's StandardAuthorizer, which answers them from ACLs."""
