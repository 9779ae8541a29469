# For contributors:
#
#   make demo          build the program and run its demo; ARGS=--keep leaves Goals to practise on
#   make test          the ordinary tests; needs only Go. PKG=./fence and RUN=NAME select some
#   make lint          format, other systems, links, the linters
#   make check         lint, the ordinary and the slow tests, race and crash-short
#   make golden        rewrite golden files and generated pages; review the difference
#
# For maintainers:
#
#   make build         both programs in bin/, with the compiler flags of a release
#   make test-slow     the tests whose names end in _Slow: the ladder, the soak, exhaustive matrices
#   make test-long     the ordinary and the slow tests, with exhaustive repetitions
#   make compat        compatibility with the released commits (CI: compat-short)
#   make interop       real LoopX releases, installed into .interop; needs Python 3.15 and npm (CI: interop-short)
#   make used-goals    the journey of Goals that LoopX has used at random, for SEEDS (default 1-15)
#   make real-size     README's commands with real LoopX on a generated Goal of 1,100 Todos; about an hour
#   make cluster       real LoopX through failovers of Patroni; needs Debian's patroni, python3-etcd, etcd-server and haproxy
#   make walks         random sequences of operator commands, for SEEDS (default 1-15); WALK='...' replays one
#   make crash         break every durable effect in turn (CI: crash-short)
#   make race          the concurrent tests under the race detector; needs a C compiler
#   make torture       random schedules for TIME (default 1m); SEED=N replays one
#   make restores      2,000 schedules of backups and restores
#   make fleet         many Goals on five hosts move while agents are killed and the database fails over
#   make fleet-cost    count the processes of a fleet migration with real LoopX; needs strace
#   make platforms     type-check the source for macOS and Windows
#   make test-windows  the Windows build under Wine (CI: test-windows-short)
#   make test-arm64    the linux/arm64 demo under qemu-user
#   make test-install  install from an archive, a wheel and the source, and run the demos; needs Python 3.15
#   make pg-matrix     the PostgreSQL tests against servers 14 to 18 from conda-forge
#   make fuzz          every fuzz target for FUZZTIME each (default 5m)
#   make bench         the benchmarks that match BENCH; see docs/development/benchmarks.md
#   make dist          archives and wheels for SYSTEMS (default all) in dist/; needs pyproject.toml's Go, or ALLOW_OLD_GO=1
#   make pictures      the screenshots in docs/; needs Chromium and PostgreSQL

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := test

GO ?= go
FUZZTIME ?= 5m
BENCH ?= .
TIMEOUT ?= 40m
# Every build tag but race, which replaces a file. internal/test/archtest checks the list.
TAGS := cluster,compat,cost,faultinject,installed,interop,leftovers,live,torture,scale

# All targets share compiled packages, also with other clones, because they have these settings in common.
export CGO_ENABLED := 0
RELEASE_GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath
# Libraries are compiled once, as for a release. Our own code is compiled many times, and takes half as long without
# inlining and debug information. The loops over each byte of a history, in authority, canonical and head,
# keep their inlining.
MODULE := github.com/loopx-project/loopx-migrate
export GOFLAGS := $(RELEASE_GOFLAGS) '-gcflags=$(MODULE)/...=-l -dwarf=false' \
	-gcflags=$(MODULE)/authority/...=-dwarf=false -gcflags=$(MODULE)/internal/canonical=-dwarf=false \
	-gcflags=$(MODULE)/internal/format/head=-dwarf=false
# These measure or show what users have.
build bench real-size fleet pictures: GOFLAGS := $(RELEASE_GOFLAGS)
# Without this each process that the race detector watches sleeps a second at its
# end, and the tests start thousands.
export GORACE := atexit_sleep_ms=0
# Collecting garbage less often takes a quarter off the tests' processor time. Not for bench,
# which measures what users have.
demo test test-slow test-long crash crash-short compat compat-short interop interop-short platforms vet race torture \
	golden lint test-windows test-windows-short test-install: export GOGC := 400
test-long crash compat interop used-goals: export LOOPX_MIGRATE_LONG := 1

# Tools are pinned here and not in go.mod, because their dependencies are not ours.
LINT_VERSION := 2.16.0
LINT := .tools/lint-$(LINT_VERSION)/golangci-lint
# The linter's cache holds absolute paths, so a shared one reports findings of other clones.
export GOLANGCI_LINT_CACHE := $(CURDIR)/.tools/lint-cache
GOTESTSUM_VERSION := v1.13.0
export GOTESTSUM := .tools/gotestsum-$(GOTESTSUM_VERSION)/gotestsum

# Many tests wait for servers and processes, so more run at once than there are cores. Too many starve each other.
# To cache a result, go test reads a log of every file that the tests opened. That can take a quarter of the
# processor time, and after make crash it exhausts the memory. -count=1 turns it off.
GOTEST = scripts/gotest.sh -count=1 -timeout $(TIMEOUT) -p 3 -parallel $(PARALLEL)
PARALLEL := 3
# Nearly all of these tests are in one package, so nothing else runs while they wait.
interop interop-short: PARALLEL := 4

# Test files under a build tag, and test files that contain a text.
GREP_TESTS := grep -rl --include='*_test.go' --exclude-dir=testdata --exclude-dir='.?*'
files_with_tag = $(or $(shell $(GREP_TESTS) -E '^//go:build .*$(1)' .),$(error no test has the tag $(1)))
files_with_text = $(or $(shell $(GREP_TESTS) -F '$(1)' .),$(error no test contains $(1)))

# The folders of those files.
with_tag = $(sort $(dir $(call files_with_tag,$(1))))
with_text = $(sort $(dir $(call files_with_text,$(1))))

# The tests in some files, as a pattern. A tagged target runs only its own, since test and test-slow run the others.
tests_in = $(shell grep -hoE '^func Test[A-Za-z0-9_]+' $(1) /dev/null | sed 's/^func //' | sort -u | paste -sd '|' -)
tests_with_tag = $(call tests_in,$(call files_with_tag,$(1)))

# The packages that start goroutines in most of their tests. They run whole under the race detector.
CONCURRENT := ./internal/store/pgstore ./internal/store/filestore ./internal/store/sqlitestore ./internal/test/storetest ./bootstrap ./parity ./fence \
	./internal/loopx/gateway ./internal/loopx/check ./internal/cli/dialog ./internal/system/lockfile \
	./internal/system/faultio ./cmd/loopx-fleet ./internal/fleet/agent ./internal/fleet/control ./internal/fleet/ledger
# The other tests of these packages repeat the same goroutines, and run without the detector.
PARTLY_CONCURRENT := ./cmd/loopx-migrate ./internal/engine/cutover ./rehearsal
CONCURRENT_TESTS := TestOneMoveAndRollbackOnEachRoute_Slow TestAllStopsAtAFailureAndSharesTheJournalIdentity \
	TestACoprocessAnswersAsANewProcess TestBackupsThroughPipes TestCommandWithoutProgressSaysThatItIsRunning \
	TestTimeoutEndsWhatHangs TestTimeoutOfWhatExecutes TestOnlyOneOfTwoRacingHostsGetsTheTenant \
	TestMovesKeepExactlyTheAcknowledgedCommitsOfAWriter_Slow TestSoundDatabaseShowsNoDamageBesideAWriter \
	TestProgressLineSaysFrozenWhileTheGoalIs TestRollbackWithoutALimitEndsAfter30SecondsWithoutProgress \
	TestWorkloadOfTheManualPasses TestProgressCountsTheSteps TestInterruptedRehearsalLeavesNoCopiesAndNoReport \
	TestGoalsAreCopiedSideBySide_Slow

# The archive for this machine is unpacked in an empty folder and has to run the demo there.
SYSTEMS ?=
HOST := $(shell $(GO) env GOHOSTOS)_$(shell $(GO) env GOHOSTARCH)
dist:
	scripts/dist.sh $(SYSTEMS)
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && (cd dist && sha256sum -c --quiet SHA256SUMS) && \
	tar -xzf dist/loopx-migrate_*_$(HOST).tar.gz -C "$$dir" --strip-components=1 && cd "$$dir" && env -i HOME="$$dir" PATH=/usr/bin:/bin ./loopx-migrate demo | tail -n 3

.PHONY: demo check dist build platforms vet lint test test-slow test-long compat compat-short crash crash-short race fleet fleet-cost torture restores fuzz bench \
	golden pictures used-goals real-size cluster walks interop interop-short pg-matrix test-windows test-windows-short test-arm64 test-install

demo:
	@$(GO) build -o bin/ ./cmd/loopx-migrate
	@bin/loopx-migrate demo $(ARGS)

check: RUN := .
check: lint test race crash-short

build:
	$(GO) build ./...
	$(GO) build -o bin/ ./cmd/...

# Only the tests of the folders with a file for Windows compile there.
CROSSCHECK := $(GO) run ./internal/test/platformtest/crosscheck
WINDOWS_FOLDERS = $(sort $(dir $(shell find . -name '*_windows.go' -not -path './.*')))
platforms:
	$(CROSSCHECK) -for darwin/arm64 -tests -tags $(TAGS) ./...
	$(CROSSCHECK) -for windows/amd64 ./...
	$(CROSSCHECK) -for windows/amd64 -tests $(WINDOWS_FOLDERS)
	$(CROSSCHECK) -for windows/amd64 -tests -tags faultinject ./internal/system/lockfile

vet:
	$(GO) vet ./...
	$(GO) vet -tags $(TAGS) ./...

# Lines that are new or changed since this commit keep to 120 columns.
WIDTH_SINCE := eb2371fe
# The cheapest checks come first. Those that are tests also run with the other tests.
lint: $(LINT) $(GOTESTSUM)
	@! git ls-files -co --exclude-standard '*.go' ':!*/testdata/*' | xargs gofmt -l | sed 's/$$/: run gofmt/' | grep .
	$(GO) mod tidy -diff
	$(MAKE) --no-print-directory platforms
	$(LINT) run --enable-only lll --new-from-rev $(WIDTH_SINCE) ./...
	$(GOTEST) -run '^TestDocumentationLinks$$' ./cmd/loopx-migrate
	$(LINT) run ./...
	scripts/check-js.sh
	scripts/check-python.sh
	"$$(scripts/tool.sh actionlint)"

# The linter refuses a go.mod that names a later Go than the one that built it, so it is built here.
$(LINT):
	GOBIN="$$PWD/$(@D)" $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(LINT_VERSION)

$(GOTESTSUM):
	GOBIN="$$PWD/$(@D)" $(GO) install gotest.tools/gotestsum@$(GOTESTSUM_VERSION)

# Without -run, fixture.Main leaves out exactly the names that test-slow runs. With RUN=. both kinds run.
# Add the suffix to a test that takes several seconds, unless it is the only test of a guard against data loss.
# pgstore is named first because its tests run one by one and would otherwise finish last.
SLOW := _Slow
COMMA := ,
OTHER_TARGETS := real LoopX (make interop), earlier releases (make compat), crash points (make crash)
PKG := ./internal/store/pgstore ./...
RUN :=
test: $(GOTESTSUM)
	$(GOTEST) $(if $(RUN),-run '$(value RUN)') $(PKG)
	@echo 'Not part of this target: $(if $(RUN),,slow tests (make test-slow)$(COMMA) )$(OTHER_TARGETS).'

test-slow: $(GOTESTSUM)
	$(GOTEST) -run '$(SLOW)$$' $(call with_text,$(SLOW))

test-long: $(GOTESTSUM)
	$(GOTEST) -run . ./...
	@echo 'Not part of this target: $(OTHER_TARGETS).'

compat compat-short: $(GOTESTSUM)
	$(GOTEST) -tags compat -run '^($(call tests_with_tag,compat))$$' $(call with_tag,compat)

# The short run compares the order of all effects with testdata/crash, and breaks those that change
# a store, the selector or the manifest, and a few others. In scenarios that share their steps with
# others it breaks a third of them. Both runs include five seconds of torture.
crash-short: CRASH_FLAGS := -short
crash crash-short: $(GOTESTSUM)
	TORTURE_SEED=2 TORTURE_TIME=5s $(GOTEST) $(CRASH_FLAGS) -tags faultinject,torture \
		-run '^($(call tests_with_tag,faultinject))$$' $(call with_tag,faultinject)

test-windows test-arm64 test-install:
	scripts/$@.sh

test-windows-short:
	scripts/test-windows.sh --short

# Long sequential tests leave this run by fixture.SkipIfShort.
# SQLite's translated C would take half of the time. Its Go driver is watched, as our code is.
RACE_GOFLAGS := $(RELEASE_GOFLAGS) -gcflags=all=-dwarf=false \
	'-gcflags=modernc.org/sqlite/lib=-race=false -d=checkptr=0 -dwarf=false' \
	'-gcflags=modernc.org/libc/...=-race=false -d=checkptr=0 -dwarf=false'
RACE_TEST = GOFLAGS_WITHOUT_RACE="$$GOFLAGS" GOFLAGS="$(RACE_GOFLAGS)" CGO_ENABLED=1 $(GOTEST) -race
race: $(GOTESTSUM)
	$(RACE_TEST) -short -run . $(CONCURRENT)
	$(RACE_TEST) -run "^($$(tr ' ' '|' <<<'$(CONCURRENT_TESTS)'))$$" $(PARTLY_CONCURRENT)

GOALS ?= 200
fleet:
	LOOPX_FLEET_GOALS=$(GOALS) $(GO) test -vet=off -tags scale -count=1 -p 1 -timeout 60m -v \
		-run '^($(call tests_with_tag,scale))$$' ./cmd/loopx-fleet ./internal/fleet/ledger

fleet-cost: GOALS = 100
fleet-cost:
	scripts/interop-install.sh >/dev/null
	LOOPX_FLEET_GOALS=$(GOALS) LOOPX_FLEET_WAVES=$(WAVES) $(GO) test -vet=off -tags scale,cost -count=1 -timeout 60m -v -run '^($(call tests_with_tag,cost))$$' ./cmd/loopx-fleet

# Go prints what a test says when it has ended. Built first, it says each seed with a finding at once. The Goals are
# in memory where there is /dev/shm.
TIME ?= $(if $(SEED),0s,1m)
torture:
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && $(GO) test -vet=off -c -tags torture,faultinject -o "$$dir/torture" ./cmd/loopx-migrate && \
	if [ -w /dev/shm ]; then export TMPDIR=/dev/shm; fi && cd cmd/loopx-migrate && \
	TORTURE_TIME=$(TIME) TORTURE_SEED=$(SEED) "$$dir/torture" -test.timeout 0 -test.run '^TestTorture$$' $(if $(filter 0s,$(TIME)),-test.v)

restores:
	LOOPX_MIGRATE_LONG=1 $(GO) test -vet=off -count=1 -timeout $(TIMEOUT) -tags faultinject -v -run '^TestRestoreSchedules$$' ./internal/engine/cutover

# go test fuzzes one target of one package at a time. By default it minimizes each new input for up to a minute.
fuzz:
	@for folder in $(call with_text,func Fuzz); do \
		for target in $$($(GO) test -list '^Fuzz' "$$folder" | grep '^Fuzz' || true); do \
			echo "$$folder $$target"; \
			$(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 100x "$$folder"; \
		done; \
	done

bench:
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem -timeout 60m $(call with_text,func Benchmark)
	@if [ -x .interop/loopx/bin/loopx ]; then $(GO) test -tags interop -run '^$$' -bench '$(BENCH)' -timeout 60m ./internal/test/interop; \
	else echo 'bench: LoopX is not installed (make interop), so nothing is measured beside it'; fi

# Only the files that read the flag -update are run: the other crash tests of their packages take hours.
golden: $(GOTESTSUM)
	$(GOTEST) -tags faultinject -run '^($(call tests_in,$(call files_with_text,*update)))$$' $(call with_text,*update) -update

# A failed installation or a skip is a failure.
interop-short: INTEROP_FLAGS := -skip '$(SLOW)$$'
crash compat interop: TIMEOUT := 4h
interop interop-short: $(GOTESTSUM)
	scripts/interop-install.sh >/dev/null
	LOOPX_MIGRATE_NO_SKIPS=1 $(GOTEST) -tags interop $(INTEROP_FLAGS) -run '^($(call tests_with_tag,interop))$$' $(call with_tag,interop)

SEEDS ?= 1-15
used-goals:
	scripts/interop-install.sh >/dev/null
	USED_SEEDS=$(SEEDS) $(GO) test -vet=off -count=1 -timeout 0 -tags interop -v -run '^TestUsedGoals$$' ./internal/test/interop

real-size:
	scripts/interop-install.sh >/dev/null
	$(GO) test -vet=off -count=1 -timeout 0 -tags interop,scale -v -run '^TestReference' ./internal/test/interop

# HAProxy is in sbin.
cluster:
	scripts/interop-install.sh >/dev/null
	PATH=$$PATH:/usr/sbin LOOPX_MIGRATE_REQUIRE_PG=1 $(GO) test -vet=off -count=1 -timeout $(TIMEOUT) -tags interop,cluster -v \
		-run '^($(call tests_with_tag,cluster))$$' ./internal/test/interop

walks:
	WALK_SEEDS=$(SEEDS) WALK='$(WALK)' $(GO) test -vet=off -count=1 -timeout 0 -tags faultinject -v -run '^TestRandomWalks$$' ./internal/test/crashtest

# Version 15 is also what Debian 12 has and what all other targets use. conda-forge has the
# programs of each; scripts/pg-install.sh puts them into PG_FOLDER, .pg when unset.
PG_VERSIONS ?= 14 15 16 17 18
pg-matrix:
	@for version in $(PG_VERSIONS); do \
		programs=$$(scripts/pg-install.sh $$version) || exit $$?; \
		echo "PostgreSQL $$version"; \
		LOOPX_MIGRATE_REQUIRE_PG=1 LOOPX_MIGRATE_PG_BIN="$$programs" $(GO) test -count=1 -timeout $(TIMEOUT) -run . ./internal/store/pgstore; \
		LOOPX_MIGRATE_REQUIRE_PG=1 LOOPX_MIGRATE_PG_BIN="$$programs" $(GO) test -count=1 -timeout $(TIMEOUT) -run 'PostgreSQL|Server' ./internal/engine/cutover ./internal/status/... ./internal/engine/headchange; \
	done

# The Goal is LoopX's own fixture; its paths are those of the copy.
pictures:
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && cp -r testdata/fixtures/legacy/complex "$$dir/goal" && \
	grep -rl '@GOAL@' "$$dir/goal" | xargs sed -i "s#@GOAL@#$$dir/goal#g" && \
	$(GO) build -o "$$dir/loopx-migrate" ./cmd/loopx-migrate && \
	on="--goal-id demo-complex --registry $$dir/goal/project/.loopx/registry.json" && \
	"$$dir/loopx-migrate" $$on rehearse --arms file,sqlite,postgresql --operations 108 --out "$$dir/result.json" && \
	preview=$$("$$dir/loopx-migrate" $$on cutover --to sqlite: --max-stall 10s --writers-stopped --rehearsal "$$dir/result.json" \
		--accept loopx_0_5_1_seen --owner ops --reason 'their agents were switched off on Monday') && \
	eval "$$(tail -n 1 <<<"$$preview" | sed "s#^ *[^ ]*loopx-migrate#$$dir/loopx-migrate#")" && \
	"$$dir/loopx-migrate" $$on report --to "$$dir/bundle" --rehearsal "$$dir/result.json" && \
	mkdir "$$dir/pictures" && LOOPX_MIGRATE_REQUIRE_CHROMIUM=1 $(GO) test -count=1 -run TestScreenshots ./internal/evidence/page -page "$$dir/bundle/report.html" -keep "$$dir/pictures" && \
	cp "$$dir"/pictures/evidence-*.png docs/
