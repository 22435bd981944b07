# The documentation site: `./board docs`. Paths of pages are relative to the repository, not to docs/ (tools/docs_hooks.py).
site_name: board
site_description: A message board of Django services on Kafka-compatible brokers written in Python
site_dir: dist/docs
use_directory_urls: false # so that the built pages also open from the disk; only search needs a web server
hooks: [tools/docs_hooks.py]
watch: [README.md, ARCHITECTURE.md, CONTRIBUTING.md]

theme:
  name: material
  font: false # the fonts would come from another host
  features: [navigation.tabs, navigation.footer, content.code.copy, search.highlight]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default }
    - { media: "(prefers-color-scheme: dark)", scheme: slate }
extra_css: [wide.css] # written by the hooks

validation:
  links: { not_found: warn, anchors: warn, absolute_links: warn, unrecognized_links: warn }

markdown_extensions:
  - md_in_html
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } } # the anchors that a Git host makes

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [broker/src, libs/celery/src, libs/cluster/src, libs/events/src, libs/rules/src, libs/servicekit/src, libs/wire/src, tests/support]
          options:
            allow_inspection: false # the source is read, never imported
            docstring_style: null
            filters: ["!.*"] # what is rendered is promised, so a member appears only if its page lists it in `members`
            group_by_category: false
            inherited_members: true
            merge_init_into_class: true
            show_root_heading: true
            show_signature_annotations: true
            show_source: false
            show_symbol_type_heading: true

not_in_nav: |
  /docs/adr/0*.md

# One tab for each kind of reader, in the order of docs/README.md.
nav:
  - Home:
      - Overview: README.md
      - All pages: docs/README.md
      - 한국어: README.ko.md
  - Club:
      - The club guide: docs/club.md
      - Import an archive: docs/import.md
      - Export a club: docs/export.md
      - Members: docs/members.md
      - Notifications and mail: docs/notifications.md
      - Pictures and attachments: docs/pictures.md
      - Private reading: docs/private.md
      - 한국어:
          - docs/club.ko.md
  - Learn:
      - docs/getting-started.md
      - Lessons on Kafka: docs/learn/README.md
      - The console: docs/console.md
      - Alerts on consumer groups: docs/monitor.md
      - Exercises: docs/exercises.md
      - The REST API: docs/rest-api.md
      - Examples: docs/examples.md
      - Glossary: GLOSSARY.md
      - 한국어:
          - docs/getting-started.ko.md
          - docs/learn/README.ko.md
          - docs/monitor.ko.md
          - docs/group-status.ko.md
          - docs/exercises.ko.md
          - docs/overview.ko.md
          - docs/tours/event.ko.md
          - docs/examples.ko.md
          - docs/rest-api.ko.md
          - docs/add-a-consumer.ko.md
          - docs/add-tags.ko.md
  - Django:
      - Publish events: docs/outbox.md
      - Handle events: docs/inbox.md
      - Typed events: docs/events.md
      - Django's admin: docs/admin.md
      - Run Celery on Kafka: docs/celery.md
      - Python APIs:
          - Overview: docs/api/README.md
          - servicekit.outbox: docs/api/outbox.md
          - servicekit.inbox: docs/api/inbox.md
          - servicekit.consuming: docs/api/consuming.md
          - servicekit.projections: docs/api/projections.md
          - servicekit.envelope: docs/api/envelope.md
          - servicekit.testing: docs/api/servicekit-testing.md
          - A service: docs/api/service.md
          - board_events: docs/api/events.md
          - tinykraft.testing: docs/api/testing.md
          - tinykraft_wire: docs/api/wire.md
          - tinykraft_cluster: docs/api/cluster.md
          - tinykraft_celery: docs/api/celery.md
  - Test:
      - With pytest: docs/testing.md
      - In any language: docs/test-cluster.md
      - With Testcontainers: docs/testcontainers.md
      - macOS and Windows: docs/platforms.md
  - Operate:
      - Operating a board: docs/operating.md
      - Backups and repairs: docs/backups.md
      - Erasing deleted content: docs/erasing.md
      - Brokers and partitions: docs/board-brokers.md
      - Commands: docs/commands.md
      - Docker Compose: docs/compose.md
      - Upgrading: docs/upgrading.md
      - Older upgrade notes: docs/upgrading-archive.md
      - Changelog: CHANGELOG.md
      - Security policy: SECURITY.md
      - Kubernetes: docs/kubernetes.md
      - Several replicas: docs/replicas.md
      - The response cache: docs/caching.md
      - Uploads in S3: docs/uploads.md
      - Metrics and traces: docs/observability.md
      - Scaling: docs/scaling.md
  - Brokers:
      - Run a broker: docs/broker.md
      - What works: docs/what-works.md
      - Settings without effect: docs/ignored-settings.md
      - Groups: docs/groups.md
      - Transactions: docs/transactions.md
      - Security: docs/security.md
      - Metrics: docs/metrics.md
      - Grow and shrink a cluster: docs/growing.md
      - Migrate to Apache Kafka: docs/migration.md
      - Reliability: docs/reliability.md
      - Benchmarks: docs/benchmarks.md
  - Code:
      - docs/overview.md
      - Architecture: ARCHITECTURE.md
      - Decisions: docs/adr/README.md
      - Tour of the broker: docs/tours/broker.md
      - Tour of an event: docs/tours/event.md
      - Inside the broker: broker/INTERNALS.md
      - Inside the board: services/INTERNALS.md
      - Edit and debug: docs/developing.md
      - Add tags: docs/add-tags.md
      - Add a field: docs/add-a-field.md
      - Add a consumer: docs/add-a-consumer.md
      - Contribute: CONTRIBUTING.md
      - The test suites: tests/README.md
      - Releases: docs/releasing.md
      - The services:
          - Conventions: services/README.md
          - Background deletions: services/deletions.md
          - web: services/web/README.md
          - article: services/article/README.md
          - comment: services/comment/README.md
          - read-view: services/read-view/README.md
          - popular: services/popular/README.md
          - search: services/search/README.md
          - notification: services/notification/README.md
      - Packages:
          - broker: broker/README.md
          - celery: libs/celery/README.md
          - servicekit: libs/servicekit/README.md
          - events: libs/events/README.md
          - wire: libs/wire/README.md
          - cluster: libs/cluster/README.md
          - lessons: libs/lessons/README.md
          - rules: libs/rules/README.md
          - cli: cli/README.md
          - Compose files: deploy/compose/README.md
          - simulation: simulation/README.md
          - playground: playground/README.md
          - bench:
              - Commands: bench/README.md
              - Full results: bench/RESULTS.md
              - Method: bench/METHOD.md
