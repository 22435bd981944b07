"""The broker's side of SASL: mechanisms, and which of them a listener has. Only a node with a SASL listener imports this."""
