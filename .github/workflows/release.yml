# Builds the wheels, the images and the chart of a tag that `./board release` has made, and attaches them to a GitHub release.
name: release
on:
  push:
    tags: ["v*"]
permissions: {}

jobs:
  # Wheels with the compiled record loop. The pure ones of the next job serve every other system and Python.
  platform-wheels:
    strategy:
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 45
    permissions:
      contents: read
    env:
      CIBW_BUILD: cp3??-manylinux_* cp3??-macosx_*
      CIBW_ARCHS: native
      CIBW_ENVIRONMENT: TINYKRAFT_COMPILED=1
      MACOSX_DEPLOYMENT_TARGET: "11.0"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - name: Wheels
        run: |
          python3 -m venv "$RUNNER_TEMP/build"
          "$RUNNER_TEMP/build/bin/pip" install cibuildwheel==4.4.0
          # pdm-backend would tag a wheel with the runner's version of macOS.
          CIBW_CONFIG_SETTINGS_MACOS="--plat-name=macosx_11_0_$(uname -m)"
          export CIBW_CONFIG_SETTINGS_MACOS
          CIBW_TEST_COMMAND='python -c "from tinykraft.log.walk_loader import FORM, IS_COMPILED; assert IS_COMPILED, FORM"' \
            "$RUNNER_TEMP/build/bin/cibuildwheel" --output-dir "$RUNNER_TEMP/wheels" broker
          "$RUNNER_TEMP/build/bin/cibuildwheel" --output-dir "$RUNNER_TEMP/wheels" .
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: wheels-${{ matrix.system }}
          path: ${{ runner.temp }}/wheels
          if-no-files-found: error

  release:
    needs: platform-wheels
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
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          path: ${{ runner.temp }}/release
          merge-multiple: true
      - name: Source distributions and pure wheels
        env:
          TINYKRAFT_COMPILED: "0"
        run: |
          python3 -m venv "$RUNNER_TEMP/build"
          "$RUNNER_TEMP/build/bin/pip" install -c constraints.txt build cython pdm-backend
          for project in . broker libs/celery libs/cluster libs/servicekit; do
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
