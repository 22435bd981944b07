"""What the REST APIs of the board's services share: authentication, serializer fields, pagination and errors."""
