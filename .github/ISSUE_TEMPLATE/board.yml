name: A bug in the board
description: Its pages, its REST API, or a command of ./board.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        **This report is public.** Report a vulnerability privately, under Security, "Report a vulnerability".
        Do not paste passwords, tokens, cookies, links for set-up, invitations or password resets, or members' names, addresses and posts.
        Do not attach `.env`, a backup or the data directory.
  - type: textarea
    id: steps
    attributes:
      label: What did you do, what happened, and what did you expect?
    validations: { required: true }
  - type: input
    id: version
    attributes:
      label: Version and system
      description: The output of `./board --version`, your operating system, and whether you use `./board up`, Docker Compose or Helm.
    validations: { required: true }
  - type: textarea
    id: status
    attributes:
      label: The output of ./board status
      description: >-
        With Docker Compose, `docker compose run --rm board status`. If the board does not start, paste its error.
        Read it first, and remove names, host names and mail addresses.
      render: text
    validations: { required: true }
