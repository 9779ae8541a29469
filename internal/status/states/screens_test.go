package states_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/advicetest"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

var update = flag.Bool("update", false, "rewrite testdata/screens.txt")

// night is the moment at which the screens are read, 47 minutes after what happened last.
var night = time.Date(2026, 12, 22, 3, 49, 30, 0, time.UTC)

// dated gives a record its times.
func dated(m *manifest.Manifest) {
	if m == nil {
		return
	}
	at := night.Add(-47 * time.Minute)
	if m.Fence != nil {
		m.Fence.FrozenAt = at
	}
	if m.Promotion != nil {
		m.Promotion.PublishedAt = at
	}
	if m.Rollback != nil {
		m.Rollback.FrozenAt = at
		if !m.Rollback.RestoredAt.IsZero() || m.Phase == manifest.PhaseRolledBack {
			m.Rollback.RestoredAt = at
		}
	}
	m.Steps = []manifest.Step{{Command: "abort", FinishedAt: at}}
	m.Incidents = []manifest.Incident{{At: at}}
}

// statusPrinter spells commands as the program does.
var statusPrinter = output.Printer{Lines: output.Lines{
	Program:      []string{"loopx-migrate"},
	Words:        []string{"status"},
	Served:       func() (url, tenant string) { return "", "" },
	TakesConfirm: func(words []string) bool { return !slices.Contains([]string{"status", "inspect", "join"}, words[0]) },
}}

// around changes what was gathered of a scene.
type around func(*states.LoadedManifest, *states.Facts)

// served moves B of a scene into a server, which this runtime root leads unless change says otherwise.
func served(change around) around {
	return func(r *states.LoadedManifest, s *states.Facts) {
		const id = authority.Identity("postgresql:00000000000000000000000000000002")
		r.Manifest.Target = manifest.Binding{Kind: authority.KindPostgreSQL, Identity: id, Cursor: 5, Tenant: "harbour"}
		if s.Selector.Selection != nil {
			s.Selector.Selection = &fence.Selection{Provider: authority.KindPostgreSQL, GoalID: goal, StoreIdentity: id, TenantID: "harbour"}
			s.Selected = id
		}
		s.B.Identity, s.Root, s.B.Lead = id, manifest.RootIdentity{ID: "root-1", Name: "crane-1:loopx"}, "root-1"
		change(r, s)
	}
}

// elsewhere is a Goal that another runtime root leads.
func elsewhere(_ *states.LoadedManifest, s *states.Facts) {
	s.B.Lead, s.B.LeadName = "root-2", "crane-2:loopx"
}

var (
	again    = scene{phase: manifest.PhaseRolledBack, back: true, selector: "absent", a: home(idA, 9), b: aside(b7)}
	copied   = scene{phase: manifest.PhasePlanned, selector: "absent", a: a5, b: staged(b5)}
	verified = scene{phase: manifest.PhaseVerified, selector: "frozen", a: a5, b: staged(b5)}
	halfway  = verified.with(func(s *scene) { s.died = "cutover" })
	opened   = scene{phase: manifest.PhasePromoted, died: "promote", selector: "B", a: aside(a5), b: b5}
	wrong    = opened.with(func(s *scene) { s.selector = "frozen" })
	leaving  = scene{phase: manifest.PhaseTargetFenced, back: true, died: "rollback", selector: "frozen back", a: aside(a5), b: b7}
	returned = leaving.with(func(s *scene) { s.phase, s.a, s.b = manifest.PhaseExported, home(idA, 7), aside(b7) })
)

// screens are Goals in every position, in the order of the table, with what only a server knows of them.
var screens = []struct {
	scene  scene
	around around
}{
	{onB, served(func(_ *states.LoadedManifest, s *states.Facts) { s.Copied = true })},
	{halfway, served(func(_ *states.LoadedManifest, s *states.Facts) { s.B.Ahead = true })},
	{onB, served(func(_ *states.LoadedManifest, s *states.Facts) {
		elsewhere(nil, s)
		s.B.Fence, s.B.Went = "loopx-migrate:mig-2", authority.KindSQLite
	})},
	{scene{selector: "absent", a: nowhere}, func(_ *states.LoadedManifest, s *states.Facts) {
		s.Left = manifest.Left{Tenant: "harbour", Server: "postgres://db/loopx", Name: "crane-2:loopx"}
	}},
	{onB, served(func(_ *states.LoadedManifest, s *states.Facts) {
		s.Seen = manifest.Seen{Identity: s.B.Identity, Cursor: 9}
	})},
	{scene{selector: "absent", a: a5}, func(_ *states.LoadedManifest, s *states.Facts) {
		s.Server, s.Join = b7, request.Target{Kind: authority.KindPostgreSQL, Tenant: "harbour"}
		s.Server.Lead, s.Adopting = "root-2", true // an interrupted adopt does not hide the other owner
	}},
	{onB, func(_ *states.LoadedManifest, s *states.Facts) {
		s.Seen = manifest.Seen{Identity: s.B.Identity, Cursor: 9}
	}},
	{onB, func(_ *states.LoadedManifest, s *states.Facts) { s.SeenDamaged = true }},
	{onB, func(_ *states.LoadedManifest, s *states.Facts) { s.Adopting = true }},
	{scene{selector: "foreign", a: a5}, func(_ *states.LoadedManifest, s *states.Facts) { s.Transfer = "restoring" }},
	{scene{selector: "foreign", a: a5},
		func(_ *states.LoadedManifest, s *states.Facts) { s.Transfer = "handing_over" }},
	{scene{selector: "foreign", a: a5},
		func(_ *states.LoadedManifest, s *states.Facts) { s.Transfer = "handed_over" }},
	{onB, func(_ *states.LoadedManifest, s *states.Facts) { s.Transfer = "handed_over" }},
	{onB, func(_ *states.LoadedManifest, s *states.Facts) {
		s.Outdated.Cause = "the journal has work that is not in SQLite: 3 commits after cursor 7"
	}},
	{halfway.with(func(s *scene) { s.selector, s.a, s.b = "absent", aside(a5), noAnswer }),
		served(func(_ *states.LoadedManifest, s *states.Facts) { s.B.Where, s.Database = states.WhereHome, false })},
	{onB, served(elsewhere)},
	{onB, served(func(_ *states.LoadedManifest, s *states.Facts) { s.B.Lead = "" })},

	{scene{selector: "foreign", a: a5}, nil},
	{scene{phase: manifest.PhaseFrozen, record: errors.New("torn"), selector: "absent", a: a5}, nil},
	{onB.with(func(s *scene) { s.b = noAnswer }), nil},
	{verified.with(func(s *scene) {
		s.selector, s.a = "third", home("sqlite:00000000000000000000000000000003", 2)
	}), nil},
	{onB.with(func(s *scene) { s.selector, s.a, s.b = "absent", home(idA, 7), nowhere }), nil},
	{onB.with(func(s *scene) { s.selector, s.b = "frozen back", fencedBy(b7, "loopx-migrate:mig-1:rollback") }), nil},

	{scene{selector: "A", a: fencedBy(a5, "loopx-migrate:mig-0")}, nil},
	{scene{selector: "A", a: fencedBy(a5, "dba")}, nil},

	{verified, func(_ *states.LoadedManifest, s *states.Facts) {
		s.A.Damaged, s.Repair = true, states.RepairWhole
	}},
	{verified, func(_ *states.LoadedManifest, s *states.Facts) {
		s.A.Damaged, s.Repair = true, states.RepairPartial
	}},
	{verified, func(_ *states.LoadedManifest, s *states.Facts) { s.A.Verified, s.B.Damaged = true, true }},

	{scene{selector: "absent", a: a5}, nil},
	{onB.with(func(s *scene) { s.a = two(a5) }), nil},
	{onB.with(func(s *scene) { s.a = aside(home(idA, 6)) }), nil},
	{onB, nil},
	{again, nil},
	{scene{phase: manifest.PhaseAborted, selector: "absent", a: a5, b: aside(b5)}, nil},

	{again.with(func(s *scene) { s.b = two(b7) }), nil},
	{onB.with(func(s *scene) { s.b = home(idB, 3) }), nil},
	{onB.with(func(s *scene) { s.b = home("sqlite:00000000000000000000000000000009", 7) }), nil},
	{onB.with(func(s *scene) { s.selector = "absent" }), nil},

	{verified.with(func(s *scene) { s.a = home(idA, 4) }), nil},
	{verified.with(func(s *scene) { s.died = "abort" }), nil},
	{verified.with(func(s *scene) { s.selector = "absent" }), nil},
	{verified.with(func(s *scene) { s.selector = "unreadable" }), nil},
	{verified.with(func(s *scene) { s.a = home(idA, 6) }), nil},
	{verified.with(func(s *scene) { s.b.Lacks = "TEMPORARY on database loopx" }), nil},
	{verified.with(func(s *scene) { s.b = noAnswer }), nil},
	{halfway.with(func(s *scene) { s.b = home(idB, 4) }), nil},
	{halfway.with(func(s *scene) { s.b = two(b5) }), nil},
	{verified.with(func(s *scene) { s.b = nowhere }), nil},
	{halfway, nil},
	{copied.with(func(s *scene) { s.died = "freeze" }), nil},
	{copied.with(func(s *scene) { s.b = at(b5, states.WhereOther) }), nil},
	{copied, nil},
	{verified.with(func(s *scene) {
		s.holds = []manifest.Hold{{Code: "rehearsal_missing", Record: "sqlite", Acceptable: true}}
	}), nil},
	{verified.with(func(s *scene) { s.phase, s.b = manifest.PhaseFrozen, nowhere }), nil},
	{verified, nil},

	{opened.with(func(s *scene) { s.died = "abort" }), nil},
	{wrong.with(func(s *scene) { s.b = home(idB, 8) }), func(_ *states.LoadedManifest, s *states.Facts) {
		s.B.Damaged, s.Repair = true, states.RepairWhole
	}},
	{wrong, nil},
	{opened.with(func(s *scene) { s.b = nowhere }), nil},
	{opened, nil},

	{returned.with(func(s *scene) { s.opened, s.a = true, home(idA, 9) }), nil},
	{returned.with(func(s *scene) { s.opened = true }), nil},
	{returned.with(func(s *scene) { s.selector, s.a = "absent", home(idA, 3) }), nil},
	{returned.with(func(s *scene) { s.selector = "absent" }), nil},
	{leaving.with(func(s *scene) { s.b = noAnswer }), nil},
	{leaving.with(func(s *scene) { s.died = "abort" }), nil},
	{leaving.with(func(s *scene) { s.a = two(a5) }), nil},
	{leaving.with(func(s *scene) { s.a = aside(home(idA, 6)) }), nil},
	{leaving.with(func(s *scene) { s.a = noAnswer }), nil},
	{leaving.with(func(s *scene) { s.selector = "absent" }), nil},
	{onB.with(func(s *scene) { s.died = "rollback" }), nil},
	{leaving, nil},
	{scene{selector: "unreadable", a: a5}, nil},
}

// Every position has a screen that can be read aloud, and fits a terminal.
func TestScreens(t *testing.T) {
	var out strings.Builder
	var shown []string
	for _, c := range screens {
		record, seen := c.scene.found()
		dated(record.Manifest)
		if c.around != nil {
			c.around(&record, &seen)
		}
		p := states.Locate(record, seen)
		shown = append(shown, p.Row().Name)
		n := render.NewStatusScreen(goal, health.Status{Manifest: record.Manifest, Observation: seen.Observation, Position: p,
			Verdict: p.Authority, State: p.State(), Next: p.NextSteps(), Idle: p.Row().Idle})
		text := statusPrinter.RenderStatus(&output.Answer{Night: &n}, night)
		if err := advicetest.CheckOffers(strings.Join(text, "\n")); err != nil {
			t.Errorf("%s: %v", p.Row().Name, err)
		}
		for _, line := range text {
			if len(line) > human.Width && !strings.Contains(line, "loopx-migrate ") {
				t.Errorf("%s: too wide: %s", p.Row().Name, line)
			}
		}
		fmt.Fprintf(&out, "# %s: %s\n%s\n\n", p.Row().ID, p.Row().Name, strings.Join(text, "\n"))
	}
	for _, row := range states.PositionsTable() {
		if !slices.Contains(shown, row.Name) {
			t.Errorf("no screen of %q", row.Name)
		}
	}
	path := filepath.Join("testdata", "screens.txt")
	if *update {
		if err := errors.Join(os.MkdirAll("testdata", 0o755), os.WriteFile(path, []byte(out.String()), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || string(want) != out.String() {
		t.Errorf("%s is not what is shown; run make golden and read the difference: %v\n%s", path, err, out.String())
	}
}
