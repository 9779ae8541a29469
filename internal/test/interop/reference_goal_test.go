//go:build interop && linux

package interop

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// referenceGoal is a Goal of real size, whose owner has a private LoopX and a database. REFERENCE_TODOS and
// REFERENCE_COMMITS change its size, and REFERENCE_FORMAT=v1 the format of the database.
type referenceGoal struct {
	clitest.Host
	fixture.Bakery
	db      *pgtest.Database
	program string
}

const (
	leavingMarkdown = " --writers-stopped"
	toMarkdown      = " --accept legacy_read_only_in_loopx_2_1 --accept receipts_not_replayable --reason test"
	toServer        = "cutover --to postgres --tenant acme"
	unrehearsed     = " --accept needs_service_runtime --accept rehearsal_missing --reason test"
	readmeRehearsal = "rehearse --arms file,sqlite --operations 24"
)

func referenceSize(variable string, otherwise int) int {
	n, _ := strconv.Atoi(os.Getenv(variable))
	return cmp.Or(n, otherwise)
}

func referenceCommits() int { return referenceSize("REFERENCE_COMMITS", fixture.ReferenceCommits) }

// newReferenceGoal returns the Goal in Markdown.
func newReferenceGoal(t testing.TB, program string) *referenceGoal {
	return newGeneratedGoal(t, program, referenceSize("REFERENCE_TODOS", fixture.ReferenceTodos))
}

// newGeneratedGoal is newReferenceGoal with another number of Todos.
func newGeneratedGoal(t testing.TB, program string, todos int) *referenceGoal {
	g := &referenceGoal{Host: hostWithHome(t), program: program}
	g.Bakery = fixture.NewBakery(t, fixture.ReferenceState(todos))
	replaceIn(t, g.Registry, `"status":"active"`,
		`"status":"active","domain":"bakery","adapter":{"kind":"generic_project_goal_v0","status":"connected"}`)
	g.Host = g.In(filepath.Join(g.Bakery.Dir, "project")).With("GOGC=")
	g.Timeout = time.Hour
	return g
}

func (g *referenceGoal) addDatabase() {
	g.db = pgtest.Own(g.T).Database(g.T)
	g.Host = g.With("LOOPX_MIGRATE_POSTGRES=" + g.db.DSN(pgtest.Admin))
	if format := os.Getenv("REFERENCE_FORMAT"); format != "" {
		g.setUp("pg install --store-format " + format)
	} else {
		g.setUp("pg install")
	}
}

func (g *referenceGoal) argv(command string) []string {
	return append([]string{g.program, "--goal-id=bakery"}, strings.Fields(command)...)
}

// setUp executes a command without LoopX.
func (g *referenceGoal) setUp(command string) {
	g.T.Helper()
	if strings.HasPrefix(command, "cutover") {
		command += " --max-stall 1h"
	}
	g.Run(g.argv(command + " --loopx none --yes")...).OK(g.T)
}

func (g *referenceGoal) runLoopX(words ...string) clitest.Result {
	return g.Run(slices.Concat([]string{"loopx", "--format", "json"}, words, []string{"--goal-id", "bakery"})...)
}

// awaitLoopX repeats a read while a new LoopX process verifies a long journal.
func (g *referenceGoal) awaitLoopX() clitest.Result {
	g.T.Helper()
	for range 40 {
		if listed := g.runLoopX("todo", "list"); listed.Exit == 0 {
			return listed
		}
	}
	return g.runLoopX("todo", "list").OK(g.T)
}

// growIn moves the Goal to a local store, and gives it a history of that many commits.
func (g *referenceGoal) growIn(kind authority.Kind, commits int) {
	g.setUp("cutover --to " + string(kind) + leavingMarkdown)
	g.commit(kind, commits-1)
	g.setUp("project") // LoopX renders the state file after each commit
}

func (g *referenceGoal) ref(kind authority.Kind) driver.Ref {
	place, err := authority.NewPlace(filepath.Join(g.Bakery.Dir, "runtime"), "bakery")
	clitest.Must(g.T, err)
	ref := (&storeops.Goal{Place: place}).Ref(kind, driver.AccessWrite)
	if kind == authority.KindPostgreSQL {
		ref.Server, ref.Tenant = g.db.DSN(pgtest.Admin), "acme"
	}
	return ref
}

// commit appends generated commits to a store.
func (g *referenceGoal) commit(kind authority.Kind, commits int) {
	ctx := g.T.Context()
	history, err := stores.Remembering().Open(ctx, g.ref(kind))
	clitest.Must(g.T, err)
	defer history.Close()
	head, err := history.Load(ctx)
	clitest.Must(g.T, err)
	at := authority.Applied{Cursor: head.Cursor, Revision: head.Revision}
	steps := fixture.ReferenceSteps(head.Projection, int(head.Cursor), commits)
	if journal, is := history.(driver.Appender); is {
		_, err := journal.Append(ctx, at, func(yield func(authority.Transaction, error) bool) {
			for s := range steps {
				if !yield(authority.Transaction{OperationID: s.OperationID, Events: s.Events, Projection: s.Projection, Receipts: s.Receipts}, nil) {
					return
				}
			}
		})
		clitest.Must(g.T, err)
		return
	}
	for s := range steps {
		at, err = history.Commit(ctx, authority.CommitRequest{Expected: at.Revision, OperationID: s.OperationID,
			Events: s.Events, Projection: s.Projection, Receipts: s.Receipts})
		clitest.Must(g.T, err)
	}
}

var downtimeRow = regexp.MustCompile(`Downtime +(?:about )?([\d.,]+ \w+)(?:, or ([\d.,]+ \w+))?`)

// readDowntimes returns the announced and the real downtime from a move's screens.
func readDowntimes(t testing.TB, screens string, isLate bool) (announced, actual time.Duration) {
	rows := downtimeRow.FindAllStringSubmatch(screens, -1)
	if len(rows) != 2 {
		t.Fatalf("want a downtime in the preview and one in the result:\n%s", screens)
	}
	parse := func(text string) time.Duration {
		d, err := time.ParseDuration(strings.NewReplacer(" min", "m", " ", "", ",", "").Replace(text))
		clitest.Must(t, err)
		return d
	}
	if !isLate && rows[0][2] != "" {
		return parse(rows[0][2]), parse(rows[1][1])
	}
	return parse(rows[0][1]), parse(rows[1][1])
}
