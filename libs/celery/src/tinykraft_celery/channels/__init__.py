"""The kombu channel, which maps AMQP's exchanges, bindings and queues, and Celery's remote control, to Kafka's topics."""
