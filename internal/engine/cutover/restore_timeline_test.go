//go:build faultinject

package cutover_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// timelineRig records snapshots of a Goal while commands run, and can return its files or its server to any of them.
type timelineRig struct {
	*rig.Rig
	dir    string // holds the runtime root and the project
	admin  *pgx.Conn
	tables []string // qualified names of those snapshotTables that the schema has

	snapshots    []timelineSnapshot
	acknowledged []string // as in timelineSnapshot, up to now
	seen         []string
}

// timelineSnapshot is a backup of the host's files and of the server, taken between two durable effects.
type timelineSnapshot struct {
	label        string
	files        map[string][]byte
	rows         []string // one JSON array for each table
	acknowledged []string // operations for which agents hold receipts
	seen         []string // those of them that came before the last status
}

func (s timelineSnapshot) serverHasOperation(id string) bool {
	return slices.ContainsFunc(s.rows, func(table string) bool { return strings.Contains(table, id) })
}

func (s timelineSnapshot) serverHasCandidate() bool {
	fences := s.rows[len(s.rows)-1]
	return strings.Contains(fences, `"candidate"`)
}

// snapshotTables are in an order in which no trigger refuses their rows. The fences must come last.
var snapshotTables = []string{
	"authority_heads",
	"authority_checkpoints",
	"authority_commits",
	"authority_events",
	"authority_receipts",
	"loopx_migrate_seals",
	"loopx_migrate_quarantine",
	"loopx_migrate_quarantine_heads",
	"loopx_migrate_quarantine_checkpoints",
	"loopx_migrate_quarantine_commits",
	"loopx_migrate_quarantine_events",
	"loopx_migrate_quarantine_receipts",
	"loopx_migrate_quarantine_seals",
	"loopx_migrate_outcomes",
	"loopx_migrate_hosts",
	"loopx_migrate_lost",
	"loopx_migrate_fences",
}

func newTimelineRig(t *testing.T, markdown bool) *timelineRig {
	t.Helper()
	r := &timelineRig{}
	if markdown {
		r.Rig = rig.NewMarkdown(t).Rig
	} else {
		r.Rig = rig.NewTiny(t)
	}
	r.dir = filepath.Dir(r.Flow.Place.Root())
	r.SkipsRootHash = true

	db := pgtest.New(t)
	r.InstallSchema(db)
	stores := stores.Opener{Wait: time.Minute}.Pooled()
	t.Cleanup(stores.Close)
	r.Flow.Stores = stores
	r.Flow.Tenant = rig.Tenant

	const selectExistingTables = `SELECT array_agg('loopx_control_plane.' || t ORDER BY n)
		FROM unnest($1::text[]) WITH ORDINALITY AS x (t, n)
		WHERE to_regclass('loopx_control_plane.' || t) IS NOT NULL`
	r.admin = db.Connect(t, pgtest.Admin)
	require.NoError(t, r.admin.QueryRow(t.Context(), selectExistingTables, snapshotTables).Scan(&r.tables))
	return r
}

func (r *timelineRig) in(t *testing.T) *timelineRig {
	r.Rig.In(t)
	return r
}

// runScript runs each word of a script: "COMMAND", "COMMAND:TARGET", or "write" for a commit followed by status.
func (r *timelineRig) runScript(script string) {
	for word := range strings.FieldsSeq(script) {
		if word == "write" {
			r.writeAndRunStatus()
			continue
		}

		command, target, _ := strings.Cut(word, ":")
		req := request.Request{
			Command:        command,
			To:             request.Target{Kind: authority.Kind(target)},
			WritersStopped: r.readAuthority() == authority.KindLegacy,
		}
		if req.To.Kind == authority.KindPostgreSQL {
			req.To = rig.RequestToServer(r.Rig, command).To
		}
		if command == request.CommandCutover {
			req.MaxStall = time.Minute
		}
		_, err := r.TryRunAcceptingHolds(req)
		require.NoError(r.T, err, "%s failed", word)
	}
}

func (r *timelineRig) writeAndRunStatus() {
	id := fmt.Sprintf("acked-%d.", len(r.acknowledged)) // the dot keeps one id from being a prefix of another
	if r.offerCommit(r.readAuthority(), id) {
		r.acknowledged = append(r.acknowledged, id)
	}
	require.NoError(r.T, r.trySnapshot("write"))

	r.RunStatus()
	r.seen = slices.Clone(r.acknowledged)
	require.NoError(r.T, r.trySnapshot("status"))
}

// readAuthority returns the kind of store that LoopX on this host uses, or "" if the Goal is blocked.
func (r *timelineRig) readAuthority() authority.Kind {
	r.Helper()
	observed, err := r.Flow.Goal().Observe(r.Context())
	require.NoError(r.T, err)
	if verdict := observed.Authority(); !verdict.Blocked {
		return verdict.Kind
	}
	return ""
}

// offerCommit attempts a commit, unless the Goal is blocked or in Markdown.
func (r *timelineRig) offerCommit(kind authority.Kind, id string) (acknowledged bool) {
	r.Helper()
	if kind == "" || kind == authority.KindLegacy {
		return false
	}
	history := r.OpenStore(kind, driver.AccessWrite)
	err := r.TryCommitSameHead(history, id)
	require.NoError(r.T, history.Close())
	return err == nil
}

// recordSnapshots takes a snapshot before action, and after each of its visible effects.
func (r *timelineRig) recordSnapshots(action func()) {
	var mu sync.Mutex
	faultio.Interpose(func(effect faultio.Effect) error {
		mu.Lock()
		defer mu.Unlock()
		err := effect.Do()
		if isVisibleEffect(effect) {
			err = errors.Join(err, r.trySnapshot(effect.Kind+" "+filepath.Base(effect.Label)))
		}
		return err
	})
	defer faultio.Interpose(nil)

	require.NoError(r.T, r.trySnapshot("start"))
	action()
}

// trySnapshot adds a snapshot. If no file or row has changed, it updates the last one instead.
func (r *timelineRig) trySnapshot(event string) error {
	files, err := r.tryReadHostFiles()
	if err != nil {
		return err
	}
	rows, err := r.tryReadServerRows()
	if err != nil {
		return err
	}

	n := len(r.snapshots)
	if n == 0 || !r.snapshots[n-1].hasContent(files, rows) {
		label := fmt.Sprintf("%d (%s)", n, event)
		r.snapshots = append(r.snapshots, timelineSnapshot{label: label, files: files, rows: rows})
	}
	last := &r.snapshots[len(r.snapshots)-1]
	last.acknowledged = slices.Clone(r.acknowledged)
	last.seen = r.seen
	return nil
}

func (s timelineSnapshot) hasContent(files map[string][]byte, rows []string) bool {
	return slices.Equal(s.rows, rows) && maps.EqualFunc(s.files, files, bytes.Equal)
}

func (r *timelineRig) tryReadHostFiles() (map[string][]byte, error) {
	files := map[string][]byte{}
	err := filepath.WalkDir(r.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || isTransientFile(path) {
			return err
		}
		files[path], err = os.ReadFile(path)
		return err
	})
	return files, err
}

func (r *timelineRig) tryReadServerRows() (rows []string, err error) {
	var selects []string
	for _, table := range r.tables {
		selects = append(selects, "(SELECT coalesce(jsonb_agg(t), '[]')::text FROM "+table+" AS t)")
	}
	err = r.admin.QueryRow(r.Context(), "SELECT ARRAY["+strings.Join(selects, ", ")+"]").Scan(&rows)
	return rows, err
}

func (r *timelineRig) replaceHostFiles(files map[string][]byte) {
	r.Helper()
	require.NoError(r.T, os.RemoveAll(r.dir))
	for path, text := range files {
		require.NoError(r.T, os.MkdirAll(filepath.Dir(path), 0o700))
		rig.WriteFile(r.T, path, text)
	}
}

// replaceServerRows keeps the server's identity, as a physical restore does.
func (r *timelineRig) replaceServerRows(rows []string) {
	r.Helper()
	batch := &pgx.Batch{}
	batch.Queue("SELECT set_config('loopx_migrate.turning', 'yes', TRUE)")
	batch.Queue("SELECT set_config('synchronous_commit', 'off', TRUE)")
	for _, table := range slices.Backward(r.tables) {
		batch.Queue("DELETE FROM " + table)
	}

	const insert = "INSERT INTO %[1]s SELECT * FROM jsonb_populate_recordset(NULL::%[1]s, $1::text::jsonb)"
	for i, table := range r.tables {
		if i == len(r.tables)-1 {
			batch.Queue("DELETE FROM " + table) // the earlier inserts made a trigger add an open fence
		}
		batch.Queue(fmt.Sprintf(insert, table), rows[i])
	}
	require.NoError(r.T, r.admin.SendBatch(r.Context(), batch).Close())
}

// failVisibleEffectsAfter simulates a kill. It allows n more visible effects, and fails the rest until stop.
func failVisibleEffectsAfter(n int) (stop func()) {
	faultio.Interpose(func(effect faultio.Effect) error {
		if isVisibleEffect(effect) {
			n--
			if n < 0 {
				return errors.New("the process was killed")
			}
		}
		return effect.Do()
	})
	return func() { faultio.Interpose(nil) }
}

// isVisibleEffect reports whether an effect changes what a reader would find.
func isVisibleEffect(effect faultio.Effect) bool {
	kinds := []string{"rename", "remove", "link", "commit"}
	return slices.Contains(kinds, effect.Kind) && !isTransientFile(effect.Label)
}

// isTransientFile reports whether a file means nothing once its process has ended.
func isTransientFile(path string) bool {
	return strings.Contains(filepath.Base(path), ".lock") || strings.HasSuffix(path, "-shm")
}
