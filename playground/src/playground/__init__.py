"""The Python side of the browser playground: simulated Kafka brokers that run in Pyodide. The JavaScript in `web/` draws them."""
