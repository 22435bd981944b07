name: A bug in the broker or a library
description: The broker, its test fixtures, the Celery transport, the outbox or the inbox.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        **This report is public.** Report a vulnerability privately, under Security, "Report a vulnerability".
        Do not paste passwords, JAAS settings, tokens, private keys, URLs with credentials, or real records.
  - type: textarea
    id: steps
    attributes:
      label: What did you do, what happened, and what did you expect?
      description: A short program helps most. If you know what Apache Kafka does, say that too.
    validations: { required: true }
  - type: input
    id: version
    attributes:
      label: Versions and system
      description: The output of `tinykraft --version`, your client and its version, and your operating system.
    validations: { required: true }
  - type: textarea
    id: log
    attributes:
      label: Settings and log
      description: The settings that you changed, and the log around the error. For a board's broker, add the output of `./board status`.
      render: text
