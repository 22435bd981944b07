"""Interactive Kafka lessons. A visitor predicts the result of a drill (a failure experiment), runs it, and compares."""
