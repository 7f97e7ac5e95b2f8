# Each job is one call of ./run, so it can be repeated on any Debian 12. CONTRIBUTING.md, "Hosted CI".
name: tests

on:
  push:
  pull_request:
  workflow_dispatch:
  schedule:
    - cron: "17 2 * * 0"

permissions:
  contents: read

env:
  XDG_CACHE_HOME: /var/cache/kith-ci
  # The checkout belongs to another user than the container's root.
  GIT_CONFIG_COUNT: "1"
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"

jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The lab makes namespaces, cgroups and loop devices, and its Docker daemons cannot store images on an overlay.
    container: &debian
      image: buildpack-deps:bookworm-scm
      options: --privileged --init --cgroupns=host --volume /tmp --volume /dev:/dev --volume /lib/modules:/lib/modules:ro
    steps:
      - &checkout
        uses: actions/checkout@v4
        with:
          fetch-depth: 0 # lint and the upgrade tests read the released commits
      - &micromamba
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - &cache
        uses: actions/cache@v4
        with:
          path: /var/cache/kith-ci
          key: ${{ github.job }}-${{ strategy.job-index }}-${{ github.sha }}
          restore-keys: ${{ github.job }}-${{ strategy.job-index }}-
      - run: ./run test
        timeout-minutes: 110 # before the job's limit, so that the logs are kept
      - &logs
        if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ github.job }}-${{ strategy.job-index }}
          path: build/logs

  part:
    if: github.ref_type == 'tag' || github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        part: [units, simulator, sanitizers, cluster, services, network, storage, conversion, protected_host, snapshots, operating,
               upgrades, old_releases, engines, chaos]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container: *debian
    steps:
      - *checkout
      - *micromamba
      - *cache
      - run: ./run test --full --part ${{ matrix.part }}
        timeout-minutes: 170
      - *logs

  release:
    if: github.ref_type == 'tag'
    needs: [quick, part]
    permissions:
      contents: write
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container: *debian
    steps:
      - *checkout
      - *micromamba
      - run: ./run release --check
        timeout-minutes: 345
      - uses: softprops/action-gh-release@v2
        with:
          draft: true
          files: dist/*
          fail_on_unmatched_files: true
      - *logs
