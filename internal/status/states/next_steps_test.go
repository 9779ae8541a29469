package states_test

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// words spells ways for the tables below: a need in brackets, the command, what it names and
// accepts, and where it ends.
func words(ways []states.NextStep) string {
	var all []string
	for _, w := range ways {
		text := w.Do.Command
		if w.Need != "" {
			text = "[" + w.Need + "] " + text
		}
		if w.Do.To.Kind != "" {
			text += " to " + string(w.Do.To.Kind)
		}
		if w.Do.Store != "" {
			text += " of " + string(w.Do.Store[:strings.IndexByte(string(w.Do.Store), ':')])
		}
		if w.Do.Wait != 0 {
			text += " wait " + w.Do.Wait.String()
		}
		if w.Do.WithoutRecord {
			text += " without record"
		}
		for _, a := range w.Do.Accept {
			text += " accept " + a.Hold + ":" + a.Record
		}
		if w.Ends != "" {
			text += " -> " + string(w.Ends)
		}
		all = append(all, text)
	}
	return strings.Join(all, "; ")
}

var (
	aside    = func(g states.StoreStatus) states.StoreStatus { return at(g, states.WhereAside) }
	staged   = func(g states.StoreStatus) states.StoreStatus { return at(g, states.WhereStaged) }
	two      = func(g states.StoreStatus) states.StoreStatus { return at(g, states.WhereTwo) }
	noAnswer = states.StoreStatus{Where: states.WhereHome, Err: authority.ErrUnavailable}
	a5, b5   = home(idA, 5), home(idB, 5)
	b7       = home(idB, 7)
	onB      = scene{phase: manifest.PhasePromoted, settled: true, selector: "B", a: aside(a5), b: home(idB, 7)}
)

// with changes a scene.
func (s scene) with(change func(*scene)) scene {
	change(&s)
	return s
}

func fencedBy(g states.StoreStatus, id string) states.StoreStatus {
	g.Fence = id
	return g
}

type wanted struct {
	name  string
	scene scene
	ways  string
}

func (w wanted) check(t *testing.T) {
	t.Helper()
	p := w.scene.locate()
	if got := words(p.NextSteps()); got != w.ways {
		t.Errorf("%s\n got %s\nwant %s\n row %s", w.name, got, w.ways, p.Row().Name)
	}
}

// The states in which no migration or rollback is in progress.
func TestNextStepsOfASettledGoal(t *testing.T) {
	for _, c := range []wanted{
		{"live, never migrated", scene{selector: "absent", a: a5}, "cutover to sqlite -> sqlite; freeze to sqlite"},
		{"live on B", onB, "rollback -> file"},
		{"live on A again",
			scene{phase: manifest.PhaseRolledBack, back: true, selector: "absent", a: home(idA, 9), b: aside(b7)},

			"cutover to sqlite -> sqlite; freeze to sqlite"},
		{"given up", scene{phase: manifest.PhaseAborted, selector: "absent", a: a5, b: aside(b5)},
			"cutover to sqlite -> sqlite; freeze to sqlite"},
		{"retired A written", onB.with(func(s *scene) { s.a = aside(home(idA, 6)) }),
			"rollback accept retired_store_written:its/place -> file"},
		{"A also at home", onB.with(func(s *scene) { s.a = two(a5) }),
			"[move away the file at its/place] rollback -> file; " +
				"rollback accept retired_store_written:its/place -> file"},
		{"selector gone", onB.with(func(s *scene) { s.selector = "absent" }), "resume -> sqlite"},
		{"selector unreadable", onB.with(func(s *scene) { s.selector = "unreadable" }), "resume -> sqlite"},
		{"selector from before the promotion", onB.with(func(s *scene) { s.selector = "frozen" }),
			"resume -> sqlite"},
		{"rows short", onB.with(func(s *scene) { s.b = home(idB, 3) }),
			"[put SQLite back as it was, from a backup, or run restore FILE with a file that export wrote] status -> sqlite; " +
				"rollback accept target_rewound:3 -> file"},
		{"rows aside", onB.with(func(s *scene) { s.b = aside(b5); s.b.Err = authority.ErrMissing }),
			"resume -> sqlite; rollback accept target_rewound:5 -> file"},
		{"identity changed", onB.with(func(s *scene) { s.b = home("sqlite:00000000000000000000000000000009", 7) }),
			"[put back the store whose identity is " + string(idB) + "] status -> sqlite"},
		{"authority away", onB.with(func(s *scene) { s.b = noAnswer }),
			"[make SQLite reachable] status -> sqlite"},
		{"LoopX moved on",
			onB.with(func(s *scene) { s.selector, s.a = "third", home("sqlite:00000000000000000000000000000003", 2) }),
			"cutover to sqlite -> sqlite; freeze to sqlite"},
		{"record older, B fenced",
			onB.with(func(s *scene) { s.selector, s.b = "frozen back", fencedBy(b7, "loopx-migrate:mig-1:rollback") }),

			"resume -> sqlite; abort -> sqlite"},
		{"record from before a rollback",
			onB.with(func(s *scene) { s.selector, s.a, s.b = "absent", home(idA, 7), nowhere }), "resume -> file"},
		{"our fence, no record", scene{selector: "A", a: fencedBy(a5, "loopx-migrate:mig-0")}, "abort -> file"},
		{"another's fence", scene{selector: "A", a: fencedBy(a5, "dba")},
			"[have the program that fenced the journal lift its fence] status -> file"},
		{"record gone", scene{selector: "foreign", a: a5},
			"[restore the whole migration folder from a backup] status; abort without record -> file"},
		{"record torn", scene{record: errors.New("torn"), phase: "x", selector: "foreign", a: nowhere},
			"[restore the whole migration folder from a backup] status"},
		{"LoopX's selector torn", scene{selector: "unreadable", a: a5},
			"[put the selector, provider-*.json in the runtime root's folder authority, back from a backup] status"},
	} {
		c.check(t)
	}
}

// The states in which the target was never published.
func TestNextStepsOfAMigration(t *testing.T) {
	planned := scene{phase: manifest.PhasePlanned, selector: "absent", a: a5, b: staged(b5)}
	frozen := scene{phase: manifest.PhaseFrozen, selector: "frozen", a: a5, b: nowhere}
	verified := scene{phase: manifest.PhaseVerified, selector: "frozen", a: a5, b: staged(b5)}
	died := verified.with(func(s *scene) { s.died = "promote" })
	for _, c := range []wanted{
		{"copy begun", planned, "cutover -> sqlite; freeze; abort -> file"},
		{"a long history", planned.with(func(s *scene) {
			s.holds = []manifest.Hold{{Code: "qualification_missing", Record: "sqlite", Acceptable: true}}
		}),
			"cutover accept qualification_missing:sqlite -> sqlite; freeze; abort -> file"},
		{"copy begun elsewhere", planned.with(func(s *scene) { s.b = at(b5, states.WhereOther) }),
			"import -> file; compare -> file; abort -> file"},
		{"frozen", frozen, "import; abort -> file"},
		{"imported", verified.with(func(s *scene) { s.phase = manifest.PhaseImported }), "compare; abort -> file"},
		{"verified", verified, "promote -> sqlite; abort -> file"},
		{"verified, not rehearsed", verified.with(func(s *scene) {
			s.holds = []manifest.Hold{{Code: "rehearsal_missing", Record: "sqlite", Acceptable: true}}
		}),
			"promote accept rehearsal_missing:sqlite -> sqlite; abort -> file"},
		{"a step died", died, "resume -> sqlite; abort -> file"},
		{"freeze died", scene{phase: manifest.PhasePlanned, died: "freeze", selector: "absent", a: a5, b: nowhere},
			"resume; abort -> file"},
		{"abort died", verified.with(func(s *scene) { s.died = "abort" }), "resume -> file"},
		{"cutover died while it took itself back",
			died.with(func(s *scene) { s.died, s.selector = "cutover", "absent" }), "resume -> file"},
		{"candidate gone, verified", verified.with(func(s *scene) { s.b = nowhere }), "import; abort -> file"},
		{"something at B's place", died.with(func(s *scene) { s.b = two(b5) }),
			"[move away the file at its/place] abort -> file; " +
				"[move away the file at its/place] resume -> sqlite"},
		{"another's at B's place", died.with(func(s *scene) { s.b = home(idB, 4) }), "abort -> file"},
		{"a right is refused", verified.with(func(s *scene) { s.b.Lacks = "TEMPORARY on database loopx" }),
			"[grant the missing privilege (TEMPORARY on database loopx)] promote -> sqlite; abort -> file"},
		{"B away", verified.with(func(s *scene) { s.b = noAnswer }),
			"abort -> file; [make SQLite reachable] promote -> sqlite"},
		{"frozen selector gone", frozen.with(func(s *scene) { s.selector = "absent" }), "abort -> file"},
		{"frozen selector unreadable", frozen.with(func(s *scene) { s.selector = "unreadable" }), "abort -> file"},
		{"A written behind the fence", verified.with(func(s *scene) { s.a = home(idA, 6) }), "abort -> file"},
		{"A lost commits", verified.with(func(s *scene) { s.a = home(idA, 4) }),
			"[put the journal back as it was, from a backup] abort -> file; adopt"},
		{"a third store selected", frozen.with(func(s *scene) { s.selector = "third" }), "abort -> sqlite"},
		{"record older, B published", frozen.with(func(s *scene) { s.selector, s.a, s.b = "B", aside(a5), b5 }),
			"resume -> sqlite"},
	} {
		c.check(t)
	}
}

// The states in which the target was published, and those of a rollback.
func TestNextStepsAfterPublicationAndInARollback(t *testing.T) {
	opened := scene{phase: manifest.PhasePromoted, died: "promote", selector: "B", a: aside(a5), b: b5}
	wrong := opened.with(func(s *scene) { s.selector = "frozen" })
	back := scene{
		phase:    manifest.PhaseTargetFenced,
		back:     true,
		died:     "rollback",
		selector: "frozen back",
		a:        aside(a5),
		b:        home(idB, 7),
	}
	returned := back.with(
		func(s *scene) { s.phase, s.a, s.b = manifest.PhaseExported, home(idA, 7), aside(home(idB, 7)) },
	)
	for _, c := range []wanted{
		{"B selected, not settled", opened, "resume -> sqlite; [let the previous command finish] rollback -> file"},
		{"B found wrong", wrong, "abort -> file"},
		{"B found wrong, with commits", wrong.with(func(s *scene) { s.b = home(idB, 8) }),
			"abort accept commits_lost:8 -> file"},
		{"rollback died while B is live", onB.with(func(s *scene) { s.died = "rollback" }),
			"resume -> file; abort -> sqlite"},
		{"rollback died behind the fence", back, "resume -> file; abort -> sqlite"},
		{"frozen selector gone", back.with(func(s *scene) { s.selector = "absent" }),
			"resume -> file; abort -> sqlite"},
		{"retired A written", back.with(func(s *scene) { s.a = aside(home(idA, 6)) }), "abort -> sqlite"},
		{"something at A's place", back.with(func(s *scene) { s.a = two(a5) }),
			"abort -> sqlite; [move away the file at its/place] resume -> file"},
		{"A back, not selected", returned, "resume -> file; abort -> sqlite"},
		{"A selected, not settled", returned.with(func(s *scene) { s.selector = "absent" }), "resume -> file"},
		{"A found wrong", returned.with(func(s *scene) { s.opened = true }), "abort -> sqlite"},
		{"abort of a rollback died", back.with(func(s *scene) { s.died = "abort" }), "resume -> sqlite"},
	} {
		c.check(t)
	}
}

// A command's result can change the next steps of a state.
func TestNextStepsAfterAnAnswer(t *testing.T) {
	live := scene{selector: "absent", a: a5}
	verified := scene{phase: manifest.PhaseVerified, selector: "frozen", a: a5, b: staged(b5)}
	cut := request.Request{
		Command:    request.CommandCutover,
		To:         request.Target{Kind: authority.KindSQLite},
		Execute:    true,
		PlanDigest: "x",
	}
	promote := request.Request{Command: request.CommandPromote}
	wrong := scene{phase: manifest.PhasePromoted, died: "promote", selector: "frozen", a: aside(a5), b: home(idB, 8)}
	lost := manifest.Hold{Code: "commits_lost", Record: "8", Acceptable: true}
	lease := manifest.Hold{Code: "lease_active", Record: "todo-1", Detail: "release or complete it first"}
	for _, c := range []struct {
		scene   scene
		request request.Request
		reason  string
		holds   []manifest.Hold
		ways    string
	}{
		{live, cut, "plan_changed", nil, "cutover to sqlite -> sqlite"},
		{live, cut, "permission_denied", nil,
			"[switch to the user who owns the runtime root, or have that user `grant` you access] cutover to sqlite -> sqlite"},
		{live, cut, "lease_active", []manifest.Hold{lease},
			"cutover to sqlite wait 10m0s -> sqlite"},
		{live, request.Request{Command: "freeze", To: cut.To}, "lease_active", []manifest.Hold{lease},
			"[wait for it, or release it with `loopx task-lease release`] freeze to sqlite"},
		{live, request.Request{Command: "import", To: cut.To}, "source_not_frozen", nil,
			"cutover to sqlite -> sqlite; freeze to sqlite"},
		{live, request.Request{Command: "grant", Principal: "os:x"}, manifest.Done, nil, "grants -> file"},
		{live, request.Request{Command: "rebind"}, manifest.Done, nil, "status -> file"},
		{live, cut, "already_authority", nil, "status -> file"},
		{live, cut, states.ReasonReplayed, nil, "cutover to sqlite -> sqlite"},
		{live, request.Request{Command: "rollback"}, "wrong_phase", nil,
			"status -> file"},
		{verified, promote, "rehearsal_missing",
			[]manifest.Hold{{Code: "rehearsal_missing", Record: "sqlite", Acceptable: true}},
			"promote accept rehearsal_missing:sqlite -> sqlite; abort -> file"},
		{verified, cut, "target_differs", nil, "abort -> file; [let the previous command finish] cutover to sqlite -> sqlite"},
		{wrong, request.Request{Command: "abort"}, "commits_lost", []manifest.Hold{lost},
			"abort accept commits_lost:8 -> file"},
		{verified, promote, "no_space", nil, "[free some disk space] promote -> sqlite; abort -> file"},
		{verified.with(func(s *scene) { s.died = "promote" }), promote, "no_space", nil,
			"[free some disk space] resume -> sqlite; abort -> file"},
		{verified.with(func(s *scene) { s.died = "promote" }), cut, "step_unfinished", nil,
			"resume -> sqlite; abort -> file"},
	} {
		if got := words(c.scene.locate().After(c.request, c.reason, c.holds...).NextSteps()); got != c.ways {
			t.Errorf("%s told %s\n got %s\nwant %s", c.request.Command, c.reason, got, c.ways)
		}
	}
	if next := live.locate().After(cut, "plan_changed").NextSteps()[0].Do; next.Execute || next.PlanDigest != "" {
		t.Error("what leads on is a new preview")
	}
	cut.MaxStall = 2 * time.Second
	for _, reason := range []string{"stall_too_long", "stall_exceeded"} {
		next := live.locate().After(cut, reason).NextSteps()[0].Do
		if next.Command != cut.Command || next.MaxStall != 7*time.Second {
			t.Errorf("after %s the next line is %+v", reason, next)
		}
	}
}

// The table is printed for people: each row says what it is, and which commands lead on.
func TestPositionsTable(t *testing.T) {
	command := regexp.MustCompile("`[a-z]+`")
	var names []string
	for _, row := range states.PositionsTable() {
		if row.Means == "" || !command.MatchString(row.Ways) || slices.Contains(names, row.Name) {
			t.Errorf("the row %q is there twice, has no meaning or names no command", row.Name)
		}
		if !regexp.MustCompile(`^[a-z_]+$`).MatchString(row.ID) || slices.Contains(names, row.ID) {
			t.Errorf("the id %q of %q is malformed or used twice", row.ID, row.Name)
		}
		names = append(names, row.Name, row.ID)
	}
}
