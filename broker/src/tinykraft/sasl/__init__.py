"""The broker's side of SASL: the mechanisms, and their set-up for each listener. Only a node with a SASL listener imports it."""
