name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  # The built program beside a real LoopX.
  platform:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    defaults:
      run:
        shell: bash
    steps:
      - name: Keep the fixtures' line ends and long names
        run: git config --global core.autocrlf false && git config --global core.longpaths true
      - name: Allow user namespaces
        if: runner.os == 'Linux'
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true # go.mod names the oldest patch release
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: python -m pip install loopx==2.1.1
      - run: go build ./...
      - run: python -m pip install . && loopx-migrate version && python -m pip uninstall -y loopx-migrate
      - name: Compile the tests of the packages that differ by system
        run: go vet -tags faultinject,installed ./internal/system/lockfile ./internal/system/pathname ./internal/test/platformtest ./internal/system
      - run: go test -v -tags faultinject,installed -skip PostgreSQL ./internal/test/platformtest
      - run: make test
        if: runner.os == 'macOS'

  # It downloads the vulnerability database, so .ci/run, which needs no network, leaves it out.
  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

  # The targets of .ci/run, which are written for Linux. Debian 12 has Python 3.11, the oldest that LoopX supports.
  suite:
    strategy:
      fail-fast: false
      matrix:
        target: [lint, test RUN=., race, crash-short, compat-short, test-windows-short, interop-short, test-install]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: golang:1.27-bookworm
      # The tests create namespaces, and Docker's /dev/shm is too small for their files.
      options: --privileged --pid=host --tmpfs /scratch:exec,mode=1777
      env:
        TEST_TMP: /scratch
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the compatibility tests build earlier releases
      - uses: actions/setup-node@v7 # Debian 12 has Node.js 18
        with:
          node-version: 26
      - run: git config --global safe.directory '*'
      - run: .ci/run ${{ matrix.target }} # installs the rest
