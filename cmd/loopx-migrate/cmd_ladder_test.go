package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/selftest/ladder"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// newTestLadder is the ladder that the command climbs.
func newTestLadder(t *testing.T) *ladder.Ladder {
	t.Helper()
	l, err := newEnv("loopx-migrate", nil, nil).newLadder("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

// Each claim by its script: none fails. go test -run TestClaims_Slow/promote.authority tries one.
func TestClaims_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	claims, err := ladder.Claims()
	if err != nil {
		t.Fatal(err)
	}
	l := newTestLadder(t)
	try := func(t *testing.T, c ladder.Claim) {
		s := l.Try(t.Context(), c)
		switch {
		case s.State == ladder.Fail || s.State == ladder.Unverified && !untriable(c.ID):
			t.Errorf("%s, %s\n%s", s.State, s.Why, s.Log)
		case s.State != ladder.Pass && !triedElsewhere(c.ID):
			t.Skip(s.State, s.Why)
		}
	}
	last := claims[len(claims)-1]
	t.Run("all", func(t *testing.T) {
		for _, c := range claims[:len(claims)-1] {
			if repeatsOtherTests(c.ID) {
				continue
			}
			t.Run(c.ID, func(t *testing.T) {
				t.Parallel()
				try(t, c)
			})
		}
	})
	t.Run(last.ID, func(t *testing.T) { try(t, last) }) // it looks at what the others printed
}

// triedElsewhere reports whether a claim needs a real LoopX or a build with faults, which
// make interop and make crash have. Here it must only not fail.
func triedElsewhere(id string) bool {
	return id == "freeze.probe" || id == "loopx.goes_on" || id == "crash.every_effect"
}

// untriable reports whether a claim may be unverified on this machine.
func untriable(id string) bool {
	if triedElsewhere(id) || id == "grants.required" && os.Geteuid() != 0 {
		return true
	}
	return strings.HasPrefix(id, "postgresql.") && os.Getenv("LOOPX_MIGRATE_REQUIRE_PG") == ""
}

// Exit status and reason for each way a selection can stand, with and without its flag.
func TestLadderExits(t *testing.T) {
	of := func(states ...string) []ladder.Result {
		var all []ladder.Result
		for _, s := range states {
			all = append(all, ladder.Result{ID: s, State: s})
		}
		return all
	}
	crash := ladder.Result{State: ladder.Unverified, TestedBy: "make crash"}
	for name, c := range map[string]struct {
		all                 []ladder.Result
		unverified, pending bool
		reason              string
	}{
		"all pass":             {of(ladder.Pass, ladder.Pass), false, false, ""},
		"one fails":            {of(ladder.Pass, ladder.Fail), true, true, "claim_failed"},
		"unverified":           {of(ladder.Pass, ladder.Unverified), false, true, "claims_unverified"},
		"unverified, allowed":  {of(ladder.Pass, ladder.Unverified), true, false, ""},
		"all but the crashes":  {append(of(ladder.Pass), crash), false, false, ""},
		"only the crashes":     {append(of(), crash), false, false, "claims_unverified"},
		"crashes and another":  {append(of(ladder.Pass, ladder.Unverified), crash), false, false, "claims_unverified"},
		"pending":              {of(ladder.Pass, ladder.Pending), true, false, "claims_pending"},
		"pending, allowed":     {of(ladder.Pass, ladder.Pending), false, true, ""},
		"both, one is allowed": {of(ladder.Unverified, ladder.Pending), true, false, "claims_pending"},
	} {
		_, err := ladderAnswer(c.all, ladder.Circumstances{}, evidence.Private{}, c.unverified, c.pending)
		var refusal *failure.Refusal
		if c.reason == "" && err != nil || c.reason != "" && (!errors.As(err, &refusal) || refusal.Reason != c.reason) {
			t.Errorf("%s: %v, want %q", name, err, c.reason)
		}
	}
}

func TestClaimOfMakeCrashIsListedAndDoesNotFailTheLadder(t *testing.T) {
	fixture.SkipIfShort(t)
	e2e.Run(t, "ladder", "--only", "crash.every_effect").Want(t, 3, "claims_unverified")

	both := e2e.Run(t, "ladder", "--only", "crash.every_effect", "--only", "usage.refused_first")

	both.Want(t, 0).WantMatch(t, `Unverified +crash.every_effect: .*only make crash can test it`, "1 pass")
}

// No flag lets through what is private.
func TestLadderPrintsNothingPrivate(t *testing.T) {
	for _, why := range []string{"open /home/ops/x: no such file", "Inspect the slewing ring"} {
		a, err := ladderAnswer([]ladder.Result{{ID: "x", State: ladder.Pass, Why: why}}, ladder.Circumstances{}, evidence.Private{Texts: []string{"Inspect the slewing ring"}}, true, true)
		var private *evidence.PrivateError
		if a != nil || !errors.As(err, &private) {
			t.Errorf("%q: %v", why, err)
		}
	}
}

// Ids are unique and none begins with another, so that --only means one thing; each claim
// says where it is made.
func TestClaimsAreNamed(t *testing.T) {
	claims, err := ladder.Claims()
	if err != nil || len(claims) < 77 {
		t.Fatalf("%d claims, %v", len(claims), err)
	}
	for _, c := range claims {
		if c.Text == "" || c.Source == "" || len(c.Text) > 90 {
			t.Errorf("%s: %q, %q", c.ID, c.Text, c.Source)
		}
		if selected, _, err := ladder.Select([]string{c.ID}); err != nil || len(selected) != 1 {
			t.Errorf("%s selects %d claims, %v", c.ID, len(selected), err)
		}
	}
	if r := e2e.Run(t, "ladder", "--only", "no such"); r.Exit != 2 || !strings.Contains(r.Stderr, `"no such"`) {
		t.Errorf("%+v", r)
	}
}

// The command works on its own copies, whatever Goal the environment and a configuration file
// name, and says what it tried with what.
func TestLadderKnowsNoOtherGoal(t *testing.T) {
	fixture.SkipIfShort(t)
	home := t.TempDir()
	if err := os.Mkdir(filepath.Join(home, "loopx-migrate"), 0o700); err != nil {
		t.Fatal(err)
	}
	e2e.WriteFile(t, filepath.Join(home, "loopx-migrate", "config"), []byte("registry = /no/such/file\n"))
	user := clitest.Local(t).With("XDG_CONFIG_HOME="+home, "LOOPX_MIGRATE_GOAL_ID=another")
	r := user.RunCLI("ladder --only freeze.binds --output json")
	var said struct {
		Facts struct {
			Claims []ladder.Result
			With   ladder.Circumstances `json:"tried_with"`
		}
	}
	if err := json.Unmarshal([]byte(r.Stdout), &said); err != nil || r.Exit != 0 {
		t.Fatalf("exit %d, %v\n%s%s", r.Exit, err, r.Stdout, r.Stderr)
	}
	script, err := os.ReadFile(filepath.Join(fixture.Root(t), ladderScripts, "freeze.binds.txtar"))
	if err != nil {
		t.Fatal(err)
	}
	if c := said.Facts.Claims; len(c) != 1 || c[0].State != ladder.Pass || c[0].Script != fixture.SHA256(script) {
		t.Errorf("%+v", c)
	}
	if with := said.Facts.With; with.Scripts.IsZero() || with.Tree == "" || with.Go != runtime.Version() || with.CPUs != runtime.NumCPU() {
		t.Errorf("%+v", with)
	}
}

// repeatsOtherTests names the slow claims that are left to the long run, because their subjects have tests of their own.
func repeatsOtherTests(id string) bool {
	return !fixture.Long() && slices.Contains(strings.Fields(
		"crash.import crash.promote crash.rollback postgresql.ways postgresql.story rehearse qualify compare.witness canary"), id)
}
