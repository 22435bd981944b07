"""An exactly-once application under faults: workers read inputs and write outputs and offsets in transactions."""
