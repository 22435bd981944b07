"""The `tinykraft` command line, whose commands follow Apache Kafka's shell scripts. Each layer imports only those below it:

- `main`: the table of commands, which it imports on demand
- `commands`: the options and the output of each command
- `balancing`: planning and carrying out replica moves
- `options`, `risks`: option parsing, and warnings about risky changes
- `client`: a blocking Kafka client
- `files`, `tables`, `failures`, `fast_imports`: small shared helpers

Every wait has a timeout, except those for the user's input and for new records.
"""
