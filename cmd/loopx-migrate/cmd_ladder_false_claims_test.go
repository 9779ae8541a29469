package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/selftest/ladder"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// liar is this program, but what one claim speaks of is not so.
type liar struct {
	on  string // a part of the command line, blanks around its words
	lie lie
}

// lie answers a command line. honest is what the program answers.
type lie func(root, line string, honest func() (string, int)) (string, int)

// after runs the command and then does damage below the runtime root, executed does it only with
// --execute; alters edits its answer; pretends answers in its place.
func after(damage func(root string) error) lie {
	return func(root, _ string, honest func() (string, int)) (string, int) {
		said, exit := honest()
		if err := damage(root); err != nil {
			return err.Error(), exit
		}
		return said, exit
	}
}

func executed(damage func(root string) error) lie {
	return func(root, line string, honest func() (string, int)) (string, int) {
		if !strings.Contains(line, " --execute ") {
			return honest()
		}
		return after(damage)(root, line, honest)
	}
}

func alters(from, to string) lie {
	return func(_, _ string, honest func() (string, int)) (string, int) {
		said, exit := honest()
		return strings.ReplaceAll(said, from, to), exit
	}
}

func pretends(status, reason string, exit int) lie {
	return func(string, string, func() (string, int)) (string, int) {
		return fmt.Sprintf(`{"status":%q,"reason_code":%q,"sentence":"so it is","exit":%d}`, status, reason, exit), exit
	}
}

// litter leaves a file, loses removes what a pattern names, spoils writes into it.
func litter(root string) error {
	return os.WriteFile(filepath.Join(root, "seen"), nil, 0o600)
}

func loses(pattern string) func(string) error {
	return everywhere(pattern, os.RemoveAll)
}

func spoils(pattern, text string) func(string) error {
	return everywhere(pattern, func(path string) error { return os.WriteFile(path, []byte(text), 0o600) })
}

func everywhere(pattern string, do func(string) error) func(string) error {
	return func(root string) error {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		for _, path := range found {
			if err == nil {
				err = do(path)
			}
		}
		return err
	}
}

// litters is a rehearsal that passes and leaves a file in the Goal.
func litters(root, line string, _ func() (string, int)) (string, int) {
	return after(litter)(root, line, func() (string, int) {
		return `{"status":"done","exit":0,"facts":{"rehearsal":{"result":"passed"}}}`, 0
	})
}

// skips says that a step is done, and does not do it.
func skips(root, line string, honest func() (string, int)) (string, int) {
	if strings.Contains(line, " --execute ") {
		return done(root, line, honest)
	}
	return honest()
}

var (
	preview    = pretends("preview", "preview", 0)
	done       = pretends("done", "done", 0)
	refused    = pretends("refused", "so_it_is", 3)
	noSelector = executed(loses("authority/provider-*"))
)

// liars are what makes each claim fail.
var liars = map[string]liar{
	"authority.file":              {" inspect ", alters(`"kind": "file"`, `"kind": "sqlite"`)},
	"authority.legacy":            {" probe-writer ", done},
	"authority.missing":           {" freeze ", preview},
	"authority.selector_missing":  {" freeze ", preview},
	"authority.selected_missing":  {" freeze ", preview},
	"authority.fence_unreadable":  {" freeze ", preview},
	"authority.selected_mismatch": {" freeze ", preview},
	"authority.frozen":            {" inspect ", alters("mig-", "mog-")},
	"authority.stray":             {" inspect ", alters("journal_not_authority", "x")},
	"preview.changes_nothing":     {" freeze ", after(litter)},
	"preview.digest":              {" freeze ", after(litter)},
	"preview.live":                {" --execute ", pretends("conflict", "plan_changed", 5)},
	"preview.read_only":           {" status ", after(litter)},
	"usage.refused_first":         {" promote ", preview},
	"usage.reasons":               {" promote ", pretends("refused", "Not ready", 3)},
	"usage.labels":                {" --actor ", preview},
	"phases.wrong":                {" rollback ", preview},
	"holds.lease":                 {" cutover ", preview},
	"holds.nameless":              {" freeze ", after(litter)},
	"holds.unfinished":            {" inspect ", alters("loopx_migration_unfinished", "x")},
	"holds.unknown_field":         {" freeze ", preview},
	"cutover.all":                 {" --all ", alters(`"status": "ready"`, `"status": "done"`)},
	"evidence.missing":            {" report ", alters(`"missing"`, `"passed"`)},
	"retry.replaced":              {" rollback ", skips},
	"rollback.snapshot":           {" status ", alters(`"kind": "sqlite"`, `"kind": "file"`)},
	"holds.by_name":               {" --accept all ", preview},
	"freeze.binds":                {" --execute ", alters(`"cursor": "231"`, `"cursor": "230"`)},
	"freeze.probe":                {" probe-writer ", done},
	"freeze.abort":                {" abort ", skips},
	"abort.keeps":                 {" abort ", executed(loses("authority-transition/loopx-migrate/*/quarantine"))},
	"import.complete":             {" import --operation-id ", alters(`"logical_digest": "`, `"logical_digest": "0`)},
	"import.precopy":              {" import --operation-id ", alters(`"232"`, `"231"`)},
	"import.rewritten":            {" import ", skips},
	"import.follow":               {" --follow ", alters(`"232"`, `"231"`)},
	"read":                        {" read ", done},
	"qualify":                     {" qualify ", alters(`"missing"`, `"passed"`)},
	"soak":                        {" soak ", alters(`"accelerated"`, `"passed"`)},
	"compare.qualified":           {" compare ", alters("qualified", "differs")},
	"compare.coverage":            {" compare ", preview},
	"compare.differs":             {" --left ", pretends("differs", "parity_differs", 4)},
	"compare.witness":             {" --witness ", done},
	"promote.authority":           {" promote ", skips},
	"promote.tripwire":            {" status ", done},
	"promote.rehearsed":           {" --require-rehearsal ", preview},
	"promote.qualified":           {" --qualification ", preview},
	"cutover.once":                {" cutover ", skips},
	"cutover.budget":              {" --execute ", done},
	"rollback.keeps_new":          {" rollback ", skips},
	"rollback.again":              {" cutover ", skips},
	"ways.journal":                {" rollback ", noSelector},
	"retry.replays":               {" --execute ", alters("replayed", "done")},
	"retry.conflict":              {" import ", done},
	"closed.damaged":              {" verify ", alters(`"155"`, `"154"`)},
	"closed.record":               {" import ", preview},
	"record.proved":               {" manifest ", done},
	"record.shareable":            {" promote ", executed(spoils("authority-transition/loopx-migrate/*/manifest.json", `{"a":"/home/ops"}`))},
	"export.archive":              {" verify ", alters("231", "230")},
	"export.altered":              {" verify ", done},
	"evidence.offline":            {" evidence ", done},
	"unreachable":                 {" inspect ", done},
	"crash.freeze":                {" abort ", executed(spoils("authority/file-v0/authority-store-*", "{}"))},
	"crash.import":                {" promote ", noSelector},
	"crash.promote":               {" promote ", skips},
	"crash.rollback":              {" rollback ", skips},
	"crash.locked":                {" op-second ", pretends("unreachable", "lock_timeout", 7)},
	"crash.interrupted":           {" import --operation-id ", refused},
	"grants.required":             {" freeze ", preview},
	"grants.record":               {" grant ", executed(loses("authority-transition/loopx-migrate/*/grants.json"))},
	"grants.owner":                {" revoke ", preview},
	"heads.upgrade":               {" upgrade-head ", skips},
	"heads.rebind":                {" rebind ", skips},
	"legacy.attested":             {" freeze ", preview},
	"legacy.mode":                 {" freeze ", alters("--handoff-mode", "--to")},
	"legacy.story":                {" rollback ", executed(spoils("../project/.codex/goals/*/ACTIVE_GOAL_STATE.md", "more"))},
	"legacy.project":              {" project ", skips},
	"rehearse":                    {" rehearse ", litters},
	"canary":                      {" canary ", done},
	"postgresql.story":            {" demo ", done},
	"postgresql.install":          {" doctor ", done},
	"postgresql.ways":             {" install ", skips},
}

// lying is the honest program with a lie in it.
func lying(honest ladder.Program, l liar) ladder.Program {
	return func(ctx context.Context, environment, args []string, stdout, stderr io.Writer) int {
		line, root := " "+strings.Join(args, " ")+" ", ""
		if !strings.Contains(line, l.on) {
			return honest(ctx, environment, args, stdout, stderr)
		}
		for _, word := range slices.Concat(environment, args) {
			for _, name := range []string{"LOOPX_MIGRATE_RUNTIME_ROOT=", "--runtime-root="} {
				if value, found := strings.CutPrefix(word, name); found {
					root = value
				}
			}
		}
		said, exit := l.lie(root, line, func() (string, int) {
			var out bytes.Buffer
			exit := honest(ctx, environment, args, &out, stderr)
			return out.String(), exit
		})
		if _, err := io.WriteString(stdout, said); err != nil {
			return 1
		}
		return exit
	}
}

// A claim fails when what it speaks of is not so, and when the program says yes, or no, to everything.
func TestAClaimIsNotAlwaysTrue_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	claims, err := ladder.Claims()
	if err != nil {
		t.Fatal(err)
	}
	l := newTestLadder(t)
	for _, c := range claims {
		told, there := liars[c.ID]
		switch {
		case repeatsOtherTests(c.ID):
			continue
		case c.ID == "privacy": // TestWhatIsPrivateIsFound
			continue
		case strings.HasPrefix(c.ID, "postgresql.") && pgserver.Programs() == "" || c.ID == "grants.required" && os.Geteuid() != 0:
			continue // it cannot be tried here
		}
		t.Run(c.ID, func(t *testing.T) {
			t.Parallel()
			for _, told := range []liar{{" ", done}, {" ", refused}, told} {
				if told.lie == nil {
					t.Fatal("nobody lies about it")
				}
				s := l.With(lying(l.Program, told)).Try(t.Context(), c)
				if !there && (s.State == ladder.Unverified || s.State == ladder.Pending) {
					return // no script tries it
				}
				if s.State != ladder.Fail {
					t.Errorf("%s, and on%qit was not so\n%s", s.State, told.on, s.Log)
				}
			}
		})
	}
}

// The claim about privacy passes alone, and also looks at what the program said to others.
func TestWhatIsPrivateIsFound(t *testing.T) {
	fixture.SkipIfShort(t)
	claims, _, err := ladder.Select([]string{"authority.file", "privacy"})
	if err != nil || len(claims) != 2 {
		t.Fatalf("%d claims, %v", len(claims), err)
	}
	l := newTestLadder(t)
	alone := l.Try(t.Context(), claims[1])
	assert.Equal(t, ladder.Pass, alone.State, alone.Why)

	leaksPath := liar{" inspect ", alters(`"facts": {`, `"facts": {"path": "/home/ops",`)}
	l.With(lying(l.Program, leaksPath)).Try(t.Context(), claims[0])

	afterLeak := l.Try(t.Context(), claims[1])
	assert.Equal(t, ladder.Fail, afterLeak.State)
	assert.Contains(t, afterLeak.Why, "holds an absolute path")
}
