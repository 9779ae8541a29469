package e2e

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func (l ManyGoals) withDatabase(db *pgtest.Database) ManyGoals {
	l.Host = l.With("LOOPX_MIGRATE_POSTGRES="+db.Cluster.URL(db.Name, pgtest.Admin), "LOOPX_MIGRATE_TENANT=acme")
	l.RunCLI("pg install --yes").OK(l.T)
	return l
}

// moveThrough takes a Goal from its Markdown files through some stores.
func (l ManyGoals) moveThrough(goal string, stores ...string) {
	flags := " --writers-stopped --handoff-mode soft_claim"
	for _, to := range stores {
		end := " --max-stall 5m --yes"
		if to == "postgres" {
			end = waiveAndMove
		}
		l.RunCLI("cutover --goal-id " + goal + " --to " + to + flags + end).OK(l.T)
		flags = ""
	}
}

func TestNoReadingCommandRaisesAnAlarmAfterARollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, route := range []string{"file", "sqlite", "postgres", "file sqlite", "file postgres", "sqlite file",
		"sqlite postgres", "postgres sqlite", "postgres file"} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			stores := strings.Fields(route)
			l := NewManyGoals(t, 1)
			var more []string
			var db *pgtest.Database
			if strings.Contains(route, "postgres") {
				db = pgtest.New(t)
				l = l.withDatabase(db)
				more = append(more, "pg doctor", "pg goals", "pg trail")
			}
			if len(stores) > 1 {
				more = append(more, "verify "+stores[0], "export --to archive:OUT/a.jsonl --yes", "verify archive:OUT/a.jsonl")
			}
			l.moveThrough("g00", stores...)
			l.commitTo(stores[len(stores)-1], db)
			l.RunCLI("rollback --accept legacy_read_only_in_loopx_2_1 --accept receipts_not_replayable --reason test" +
				" --max-stall 5m --yes").OK(t)
			l.assertNoAlarm(more...)

			if len(stores) > 1 {
				l.commitTo(stores[0], db)
			} else {
				l.Write(0, "legacy", "Ship it", "Ship more")
			}
			if stores[0] != "postgres" || len(stores) == 1 { // such a Goal is not rehearsed
				more = append(more, "rehearse --operations 8")
			}
			l.assertNoAlarm(more...)
			l.RunCLI("compare").Want(t, 3, "wrong_phase")
		})
	}
}

// commitTo adds a commit to g00. The program's own test writer does not open PostgreSQL.
func (l ManyGoals) commitTo(kind string, db *pgtest.Database) {
	if kind != "postgres" {
		l.RunCLI("probe-writer").OK(l.T)
		return
	}
	ctx := l.T.Context()
	server, err := stores.Opener{}.Open(ctx, driver.Ref{
		Kind: authority.KindPostgreSQL, Goal: "g00", Server: db.DSN(pgtest.Admin), Tenant: "acme", Access: driver.AccessWrite,
	})
	require.NoError(l.T, err)
	defer server.Close()
	now, err := server.Load(ctx)
	require.NoError(l.T, err)
	_, err = server.Commit(ctx, authority.CommitRequest{
		Expected: now.Revision, OperationID: "work", Events: []byte("[]"), Projection: now.Projection, Receipts: []byte("[]"),
	})
	require.NoError(l.T, err)
}

func (l ManyGoals) assertNoAlarm(more ...string) {
	alarm := regexp.MustCompile(`(?i)\b(warning|damaged|differs|lost|gone|failed|blocked|needs attention|must be resolved)\b`)
	out := l.T.TempDir()
	for _, command := range append([]string{"", "goals", "grants", "status", "status --details", "status --strict",
		"status --all", "status --all --strict", "inspect", "inspect --all", "manifest show", "manifest show --all",
		"manifest verify", "manifest export", "prune", "prune --all", "report --to OUT/bundle",
		"evidence verify OUT/bundle", "export --all --to backup:OUT --yes", "verify OUT"}, more...) {
		r := l.RunCLI(strings.ReplaceAll(command, "OUT", out))
		assert.Zero(l.T, r.Exit, "%s", r)
		assert.Empty(l.T, alarm.FindString(r.Text), "%s", r)
	}
}

func TestPastedRemedyEndsOnlyTheRollbackOfItsOwnGoal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := NewManyGoals(t, 2)
	trial, drop := pgtest.New(t).Copy(t)
	l.withDatabase(trial).moveThrough("g00", "postgres", "sqlite")
	drop()
	l.moveThrough("g01", "sqlite", "file")
	inOther := ManyGoals{l.In(l.Subfolder(1, "g01"))}
	twin := NewManyGoals(t, 1) // another project with the same id
	twin.moveThrough("g00", "sqlite", "file")
	inTwin := ManyGoals{l.In(twin.Subfolder(0, "g00"))}
	registry := " --registry " + filepath.Join(l.Home, ".loopx", "registry.global.json")
	printed := regexp.MustCompile("`loopx-migrate (prune [^`]*)`")

	var remedy string
	for _, list := range []string{"goals" + registry, "status --goal-id g00" + registry, "status --all --strict"} {
		found := printed.FindStringSubmatch(inOther.RunCLI(list).Unwrapped())
		require.NotNil(t, found, "%s prints no remedy", list)
		remedy = found[1]
		inOther.AtTerminal(remedy).TypeAfter("This ends the rollback of g00.", "").TypeAfter("now?", "n\n").
			ExpectExit(3, "Nothing was changed")
	}
	inTwin.RunCLI(strings.Replace(remedy, "--confirm", "--yes", 1)).Want(t, 0, "rolled back: g00.")

	inOther.RunCLI("status --all --strict").OK(t)
	inOther.RunCLI("rollback").OK(t)
	twin.RunCLI("rollback").OK(t)
}
