package page

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// after is a moment of the migrations below, in seconds.
func after(seconds float64) time.Time {
	return began.Add(time.Duration(seconds * float64(time.Second)))
}

// ofRecord is a bundle of a record, with the steps that led to its phase.
func ofRecord(phase manifest.Phase, change func(*evidence.Contents), steps ...manifest.Step) evidence.Contents {
	c := evidence.Contents{GoalID: "harbour-crane", MadeAt: after(7200), Environment: evidence.Environment{Program: "loopx-migrate", Go: "go1.26", Platform: "linux/amd64", CPUs: 2},
		Observed: &evidence.Observed{At: after(7200), Authority: authority.KindFile}}
	c.Manifest = &manifest.Manifest{MigrationID: "mig-1", GoalID: c.GoalID, Phase: phase, Source: manifest.Binding{Kind: authority.KindFile, Identity: "file:00", Cursor: 231, Receipts: 231},
		Target: manifest.Binding{Kind: authority.KindSQLite, Identity: "sqlite:00", Cursor: 231, Receipts: 231}}
	for _, s := range steps {
		s.OperationID, s.Principal = "op-"+s.Command, "os:root"
		if err := c.Manifest.AddStep(s); err != nil {
			panic(err)
		}
	}
	change(&c)
	return c
}

// moved is a migration with all that a record can hold, and the rehearsal before it.
func moved() evidence.Contents {
	c := ofRecord(manifest.PhasePromoted, func(c *evidence.Contents) {
		m := c.Manifest
		m.Fence = &manifest.Fence{FrozenAt: after(3601), Probes: []manifest.Probe{{By: "model", Arm: "file", Refused: true, Answer: "migration_frozen", At: after(3602)}}}
		m.Promotion = &manifest.Promotion{OperationID: "op-cutover", PublishedAt: after(3603.5), FullReread: true}
		m.Verdicts = []manifest.Verdict{{Cursor: 229, Passed: true, At: after(3600)}}
		m.Tripwires = []manifest.Tripwire{{Kind: authority.KindFile, Where: "retired/mig-1"}}
		m.Undone = []manifest.Undone{{Command: "cutover", OperationID: "op-first", Why: "stall_exceeded", FrozenAt: after(3590), At: after(3590.9)}}
		for _, todo := range []string{"todo_a", "todo_b", "todo_c", "todo_d", "todo_e"} {
			m.Accepted = append(m.Accepted, manifest.Accepted{Hold: "text_over_500", Record: todo, Owner: "maria", Reason: "no view shows them", Detail: "the text is long"})
		}
		c.Outcomes = []manifest.Outcome{{Command: "cutover", OperationID: "op-first", Exit: 3, ReasonCode: "stall_exceeded", Sentence: "the stall grew past 900 ms", At: after(3591)},
			{Command: "promote", OperationID: "op-early", Exit: 3, ReasonCode: "wrong_phase", Sentence: "promote cannot run", Principal: "os:root", At: after(3500)}}
		c.Observed.Authority = authority.KindSQLite
	}, manifest.Step{Command: "cutover", StartedAt: after(3595), FinishedAt: after(3605), ResumedAt: after(3600), MaxStall: 5000})
	c.Earlier = []*manifest.Manifest{ofRecord(manifest.PhaseAborted, func(c *evidence.Contents) {
		c.Manifest.MigrationID, c.Manifest.Fence = "mig-0", &manifest.Fence{FrozenAt: after(-100)}
	}, manifest.Step{Command: "abort", Phase: manifest.PhaseAborted, StartedAt: after(-90), FinishedAt: after(-80)}).Manifest}
	c.Rehearsal = sample().Rehearsal
	c.Checklist = &evidence.Checklist{Items: []evidence.ChecklistItem{
		{Evidence: "rehearsal", State: "missing", Detail: "none was given"},
		{Evidence: "rehearsal", State: "passed", Detail: "arms file, sqlite", Unused: "the promotion did not use it"},
	}}
	c.Integrity = &evidence.Integrity{Findings: []evidence.Finding{
		{Part: "translation", What: "the list of the source's revisions", Where: "translation/mig-1.jsonl", State: "intact"},
	}}
	return c
}

func TestMovedPage(t *testing.T) {
	page := mustRender(t, "moved", moved())
	assertContains(t, "moved", page, "<h1>Migration of harbour-crane</h1>", `<span class="badge good">moved</span> The Goal moved from the JSON journal to SQLite at 2026-11-03 10:30:03 UTC.`,
		`<dd class="value">2.5 s</dd><dd class="note">move to SQLite; 5 s allowed</dd>`,
		`<dd class="value">2</dd><dd class="note">1 refused command</dd>`,
		"cutover was undone: stall exceeded", "nobody could write for 900 ms", "the stall grew past 900 ms",
		"cutover stopped before its end and was resumed", "promote was refused: wrong phase",
		"todo_a, todo_b, todo_c and 2 more", "no view shows them", "The last 2 transactions, field by field", "no rehearsal was given",
		"Nobody had written to the retired store", ">aborted by os:root</span>", "20 s", `<h2 id="rehearsal">Rehearsal for harbour-crane</h2>`)
}

func TestEvidenceHeadsThePage(t *testing.T) {
	_, body, _ := strings.Cut(mustRender(t, "moved", moved()), `<main id="main">`)

	first, _, _ := strings.Cut(body, "</section>")

	assertContains(t, "the first section", first, ">Evidence</h2>", "rehearsal (attached)", "the promotion did not use it")
}

// Each way a migration can end has its own words, and claims nothing that was not done.
func TestMigrationPages(t *testing.T) {
	frozen := manifest.Step{Command: "freeze", StartedAt: after(0), FinishedAt: after(1)}
	behind := func(c *evidence.Contents) { c.Manifest.Fence = &manifest.Fence{FrozenAt: after(0)} }
	for _, c := range []struct {
		name   string
		of     evidence.Contents
		says   []string
		silent []string
	}{
		{"moved-back", ofRecord(manifest.PhaseRolledBack, func(c *evidence.Contents) {
			behind(c)
			c.Manifest.Promotion = &manifest.Promotion{PublishedAt: after(1), FullReread: true}
			c.Manifest.Rollback = &manifest.Rollback{FrozenAt: after(10), RestoredAt: after(13), Exported: 4, RolledBackFrom: manifest.Binding{Cursor: 235, Receipts: 235}}
		}, frozen), []string{`<span class="badge open">rolled back</span>`, "at 2026-11-03 09:30:13 UTC, with 4 new transactions from there", `<dd class="value">3 s</dd>`, "rollback to the JSON journal", ">235<"}, nil},
		{"given-up", ofRecord(manifest.PhaseAborted, behind, frozen, manifest.Step{Command: "abort", StartedAt: after(20), FinishedAt: after(21)}),
			[]string{`<span class="badge open">aborted</span>`, `<dd class="value">21 s</dd>`, "no comparison that passed is on record", "nobody tried to write"}, []string{"on copies"}},
		{"frozen", ofRecord(manifest.PhaseFrozen, func(c *evidence.Contents) {
			behind(c)
			c.Manifest.Intent = &manifest.Intent{Command: "import", OperationID: "op-import", At: after(30)}
			c.Observed.Authority, c.Observed.Blocked = "", "migration_frozen"
		}, frozen), []string{`<span class="badge bad">frozen</span>`, "nobody could write (migration frozen)", `<dd class="value">2 h</dd><dd class="note">and it goes on</dd>`, "import has not finished"}, nil},
		{"not-moved", ofRecord(manifest.PhasePlanned, func(c *evidence.Contents) { c.Manifest.Target = manifest.Binding{Kind: authority.KindPostgreSQL} }),
			[]string{`<span class="badge open">not moved</span>`, "It has not moved to PostgreSQL.", "nothing was copied", `<dd class="value">none</dd><dd class="note">on record</dd>`}, []string{"Timeline", "Not checked</h2>"}},
		{"way-back-given-up", ofRecord(manifest.PhasePromoted, func(c *evidence.Contents) {
			behind(c)
			c.Manifest.Promotion = &manifest.Promotion{PublishedAt: after(1), FullReread: true}
			c.Manifest.Undone = []manifest.Undone{{Command: "rollback", Why: manifest.GivenUp, At: after(9)}, {Command: "abort", Why: manifest.GivenUp, FrozenAt: after(5), At: after(11)},
				{Command: "resume", Why: "record_outdated", FrozenAt: after(20), At: after(21)}}
		}, frozen), []string{`<span class="badge good">moved</span>`, `<dd class="value">6 s</dd><dd class="note">the rollback was aborted</dd>`, "rollback did not finish and was aborted", "frozen without a record"},
			[]string{"abort did", "abort was", "resume was"}},
		{"incidents", ofRecord(manifest.PhasePromoted, func(c *evidence.Contents) {
			behind(c)
			c.Manifest.Promotion = &manifest.Promotion{PublishedAt: after(1)}
			c.Manifest.Fence.Probes = []manifest.Probe{{By: "loopx", Arm: "file", At: after(1)}}
			c.Manifest.Incidents = []manifest.Incident{{Code: "retired_store_lost", Cursor: 7, Detail: "the retired source does not verify", At: after(2)}}
			c.Manifest.Verdicts = []manifest.Verdict{{Cursor: 9, At: after(0)}}
			c.Manifest.Tripwires = []manifest.Tripwire{{}}
			c.Observed.Trips = []evidence.Trip{{Where: "retired/mig-1", Cursor: 232, OperationID: "op-stray", Detail: "a commit on a store that is retired"}}
			c.Observed.Unread = "store_unreachable"
		}, frozen), []string{`<span class="badge bad">moved</span>`, "the retired source does not verify", "a commit on a store that is retired", "retired/mig-1, cursor 232, op-stray",
			"A write went through while the Goal was frozen", "Both stores were compared and differ", "it could not be read: store unreachable", "the command has not got that far"},
			[]string{"Nobody had written", "LoopX itself"}},
	} {
		page := mustRender(t, c.name, c.of)
		assertContains(t, c.name, page, c.says...)
		for _, claim := range c.silent {
			if strings.Contains(page, claim) {
				t.Errorf("%s: the page says %q", c.name, claim)
			}
		}
	}
}

// The last look at the retired store is a claim only where somebody could look.
func TestRetiredStore(t *testing.T) {
	for want, change := range map[string]func(*evidence.Contents){
		"Nobody had written":              func(*evidence.Contents) {},
		"The copy that was kept":          func(c *evidence.Contents) { c.Manifest.Kept = &manifest.SavedCopy{} },
		"begun, so that nobody looks":     func(c *evidence.Contents) { c.Manifest.Intent = &manifest.Intent{Command: "rollback"} },
		"a bundle of an earlier program":  func(c *evidence.Contents) { c.Observed = nil },
		"a store that could not be read":  func(c *evidence.Contents) { c.Observed.Unread = "store_unreachable" },
		"a store that somebody has found": func(c *evidence.Contents) { c.Observed.Trips = []evidence.Trip{{}} },
	} {
		c := moved()
		change(&c)
		said := buildMigrationSection(c).Migration.Retired
		if claims := want[0] < 'a'; claims != (said != "") || claims && !strings.HasPrefix(said, want) {
			t.Errorf("%s: %q", want, said)
		}
	}
}

// A rehearsal that came after the last step is what the page is about; refusals of earlier migrations are not.
func TestNewestFirst(t *testing.T) {
	c := moved()
	c.Rehearsal.StartedAt = after(5000)
	c.Outcomes = append(c.Outcomes, manifest.Outcome{Command: "import", Exit: 3, ReasonCode: "of_an_earlier_migration", At: after(-85)})
	v, err := buildView(c)
	if err != nil || len(v.Parts) != 2 || v.Parts[0].ID != "rehearsal" {
		t.Fatalf("%v %+v", err, v.Parts)
	}
	listed := slices.Concat(v.Parts[1].Problems, v.Parts[1].Refused)
	if slices.ContainsFunc(listed, func(p problem) bool { return strings.Contains(p.What, "earlier") }) {
		t.Errorf("%+v", listed)
	}
}

// textbookMove is a move from Markdown that had no optional evidence.
func textbookMove() evidence.Contents {
	return ofRecord(manifest.PhasePromoted, func(c *evidence.Contents) {
		m := c.Manifest
		m.Fence = &manifest.Fence{FrozenAt: after(1), Probes: []manifest.Probe{{By: "model", Refused: true}}}
		m.Promotion = &manifest.Promotion{PublishedAt: after(2), FullReread: true}
		m.Verdicts = []manifest.Verdict{{Cursor: 231, Passed: true}}
		m.Accepted = []manifest.Accepted{{Hold: "writers_not_stopped", Record: "operator"}}
		c.Checklist = &evidence.Checklist{Items: []evidence.ChecklistItem{
			{Evidence: "rehearsal", State: "missing"},
			{Evidence: "comparison", State: "passed"},
			{Evidence: "loopx_check", State: "passed"},
			{Evidence: "qualification", State: "missing"},
			{Evidence: "soak", State: "missing"},
		}}
	}, manifest.Step{Command: "cutover", Phase: manifest.PhasePromoted, StartedAt: after(0), FinishedAt: after(3)})
}

func TestTextbookMoveIsNotInDoubtAndClaimsNoOptionalCheck(t *testing.T) {
	page := mustRender(t, "textbook", textbookMove())

	assert.NotContains(t, page, `class="so"`)
	assert.NotContains(t, page, `class="open"`)
	assert.Equal(t, 3, strings.Count(page, `<span class="dim">missing</span>`))
	assert.Contains(t, page, `Not checked</a></dt><dd class="value">3</dd>`)
}

func TestOnlyALongHistoryLacksItsQualification(t *testing.T) {
	for commits, inDoubt := range map[authority.Cursor]int{5: 1, 9_999: 1, 10_000: 2} {
		c := textbookMove()
		c.Manifest.Source.Cursor = commits
		c.Manifest.Steps[0].ResumedAt = after(2) // so nobody knows whether it had a rehearsal either
		assert.Equal(t, inDoubt, strings.Count(mustRender(t, "resumed", c), `<span class="so">missing</span>`), commits)
	}
}

func TestResumedImportCastsNoDoubtOnTheEvidenceOfThePromotion(t *testing.T) {
	c := textbookMove()
	resumed := manifest.Step{Command: "import", Phase: manifest.PhaseImported, ResumedAt: after(1)}
	c.Manifest.Steps = append([]manifest.Step{resumed}, c.Manifest.Steps...)

	assert.NotContains(t, mustRender(t, "resumed-import", c), `<span class="so">missing</span>`)
}

func TestEvidenceThatWasExpectedIsInDoubt(t *testing.T) {
	for name, change := range map[string]func(*evidence.Contents){
		"waived rehearsal":     func(c *evidence.Contents) { c.Manifest.Accepted[0].Hold = "rehearsal_missing" },
		"waived qualification": func(c *evidence.Contents) { c.Manifest.Accepted[0].Hold = "qualification_missing" },
		"unsuitable qualification": func(c *evidence.Contents) {
			c.Manifest.Steps[0].Evidence = map[string]string{"qualification": "00"}
		},
		"unfinished soak":   func(c *evidence.Contents) { c.Checklist.Items[4].Unused = "no promotion uses a soak" },
		"no check by LoopX": func(c *evidence.Contents) { c.Checklist.Items[2].State = "missing" },
	} {
		c := textbookMove()
		change(&c)
		assert.Equal(t, 1, strings.Count(mustRender(t, "doubt", c), `<span class="so">missing</span>`), name)
	}
}

func TestResumedPromotionIsNotSaidToHaveNeededNoRehearsal(t *testing.T) {
	c := textbookMove()
	c.Manifest.Steps[0].ResumedAt = after(2)

	assert.Contains(t, mustRender(t, "resumed", c), `rehearsal</th><td><span class="so">missing</span>`)
}

func TestFiguresAreInDoubtBeyondWhatEveryMoveHas(t *testing.T) {
	c := textbookMove()
	c.Manifest.Promotion.FullReread = false
	c.Manifest.Accepted = append(c.Manifest.Accepted, manifest.Accepted{Hold: "text_over_500"})

	assertContains(t, "doubt", mustRender(t, "doubt", c),
		`<div class="open"><dt><a href="#migration-accepted">`, `<div class="open"><dt><a href="#migration-unchecked">`)
}

func TestRefusedCommandIsNotListedAsAProblem(t *testing.T) {
	c := textbookMove()
	c.Outcomes = []manifest.Outcome{{Command: "promote", Exit: 3, ReasonCode: "wrong_phase", At: after(0)}}

	page := mustRender(t, "refused", c)

	assert.NotContains(t, page, "Problems</h2>")
	assertContains(t, "refused", page, `id="migration-refused">Refused commands</h2>`, "promote was refused",
		`<a href="#migration-refused">Problems</a></dt><dd class="value">none</dd>`)
}
