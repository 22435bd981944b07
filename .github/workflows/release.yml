# Builds the wheels, the images and the chart of a tag that `./board release` has made, and attaches them to a GitHub release.
name: release
on:
  push:
    tags: ["v*"]
permissions: {}

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: write # This creates the release. Only the last command gets the token.
    defaults:
      run:
        shell: bash # With this, a pipe fails if any of its commands does.
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - name: The tag names this version
        run: test "$GITHUB_REF_NAME" = "v$(./board --version)"
      - name: Wheels
        run: |
          python3 -m venv "$RUNNER_TEMP/build"
          "$RUNNER_TEMP/build/bin/pip" install -c constraints.txt build pdm-backend
          for project in . broker libs/celery libs/servicekit; do
            "$RUNNER_TEMP/build/bin/python" -m build --no-isolation --outdir "$RUNNER_TEMP/release" "$project"
          done
      - name: Images
        run: |
          version=$(./board --version)
          docker compose build
          docker image ls --format '{{.Repository}}:{{.Tag}}' "board/*:$version" | xargs docker save |
            gzip >"$RUNNER_TEMP/release/board-images-$version-amd64.tar.gz"
      - name: Chart
        run: helm package deploy/helm/board --destination "$RUNNER_TEMP/release"
      - name: Publish
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-from-tag "$RUNNER_TEMP"/release/*
        env:
          GH_TOKEN: ${{ github.token }}
