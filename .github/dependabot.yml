version: 2
updates:
  # This reads constraints.txt, because it takes every *.txt of requirements in the directory and one level below.
  - package-ecosystem: pip
    directory: /
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    commit-message: { prefix: dependencies }
    versioning-strategy: increase-if-necessary
    # Some pins can only move together. A major version comes alone, because it needs new upper bounds in the members.
    groups:
      pins: { update-types: [minor, patch] }
    # These have a second, older pin for some Macs. Dependabot would raise that one, and leave the other.
    ignore:
      - dependency-name: argon2-cffi-bindings
      - dependency-name: cryptography
      - dependency-name: fastavro
      - dependency-name: gevent

  - package-ecosystem: github-actions
    directory: /
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    commit-message: { prefix: ci }

  - package-ecosystem: docker
    directories: [/, /tests/kubernetes/testdata]
    schedule: { interval: weekly }
    commit-message: { prefix: dependencies }
