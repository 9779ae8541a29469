# What .ci/run samples or imitates: real LoopX, every earlier release, and a real PostgreSQL cluster.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suite:
    strategy:
      fail-fast: false
      matrix:
        target: [interop, compat, cluster]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: golang:1.27-bookworm
      # The tests create namespaces, and Docker's /dev/shm is too small for their files.
      options: --privileged --pid=host --tmpfs /scratch:exec,mode=1777
      env:
        TEST_TMP: /scratch
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some tests build earlier releases
      - uses: actions/checkout@v7
        with:
          repository: pyenv/pyenv
          path: .tools/pyenv
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: jdx/mise-action@v4
      - name: Provide pip and pyenv
        run: |
          apt-get update -qq && apt-get install -y -qq python3-pip
          echo "$PWD/.tools/pyenv/bin" >>"$GITHUB_PATH"
      - name: Provide Patroni, etcd and HAProxy
        if: matrix.target == 'cluster'
        run: apt-get install -y -qq --no-install-recommends patroni python3-etcd etcd-server haproxy
      - run: git config --global safe.directory '*'
      - run: .ci/run ${{ matrix.target }}
