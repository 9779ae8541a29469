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

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/faultio"
)

// moment is a backup of the host's files and of the server, taken between two durable effects.
type moment struct {
	label string
	files map[string][]byte
	rows  []string // JSON, one for each of goalTables
	acked []string // operations that agents hold receipts for
	seen  int      // how many of them came before the last status
}

// goalTables are in an order in which no trigger refuses their rows.
var goalTables = []string{"authority_heads", "authority_checkpoints", "authority_commits", "authority_events", "authority_receipts",
	"loopx_migrate_seals", "loopx_migrate_quarantine", "loopx_migrate_quarantine_heads", "loopx_migrate_quarantine_checkpoints",
	"loopx_migrate_quarantine_commits", "loopx_migrate_quarantine_events", "loopx_migrate_quarantine_receipts",
	"loopx_migrate_quarantine_seals", "loopx_migrate_outcomes", "loopx_migrate_hosts", "loopx_migrate_lost", "loopx_migrate_fences"}

// timeline is the life of one Goal, which can be put back to any moment.
type timeline struct {
	*rig
	dir     string // holds the runtime root and the project
	admin   *pgx.Conn
	tables  []string // those of goalTables that the schema has
	moments []moment
	acked   []string
	seen    int
}

// record runs life and takes a backup after each effect that changes what a reader would find.
func (l *timeline) record(life func()) {
	require.NoError(l.T, l.admin.QueryRow(l.Context(), `SELECT array_agg('loopx_control_plane.' || t ORDER BY n) FROM unnest($1::text[])
		WITH ORDINALITY AS x (t, n) WHERE to_regclass('loopx_control_plane.' || t) IS NOT NULL`, goalTables).Scan(&l.tables))
	var one sync.Mutex
	faultio.Interpose(func(e faultio.Effect) error {
		one.Lock()
		defer one.Unlock()
		err := e.Do()
		if visible(e) {
			err = errors.Join(err, l.backUp(e.Kind+" "+filepath.Base(e.Label)))
		}
		return err
	})
	defer faultio.Interpose(nil)
	require.NoError(l.T, l.backUp("start"))
	life()
}

// transient are files that mean nothing once their process is gone.
func transient(path string) bool {
	return strings.Contains(filepath.Base(path), ".lock") || strings.HasSuffix(path, "-shm")
}

func (l *timeline) backUp(label string) error {
	m := moment{label: fmt.Sprintf("%d (%s)", len(l.moments), label), files: map[string][]byte{}, acked: slices.Clone(l.acked), seen: l.seen}
	err := filepath.WalkDir(l.dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !transient(path) {
			m.files[path], err = os.ReadFile(path)
		}
		return err
	})
	var selects []string
	for _, table := range l.tables {
		selects = append(selects, "(SELECT coalesce(jsonb_agg(t), '[]')::text FROM "+table+" AS t)")
	}
	err = errors.Join(err, l.admin.QueryRow(l.Context(), "SELECT ARRAY["+strings.Join(selects, ", ")+"]").Scan(&m.rows))
	if n := len(l.moments); n > 0 && slices.Equal(m.rows, l.moments[n-1].rows) && maps.EqualFunc(m.files, l.moments[n-1].files, bytes.Equal) {
		l.moments[n-1].acked, l.moments[n-1].seen = m.acked, m.seen
		return err
	}
	l.moments = append(l.moments, m)
	return err
}

// layOut replaces the host's files and the server's rows. The server keeps its identity, as after a
// physical restore.
func (l *timeline) layOut(files map[string][]byte, rows []string) {
	require.NoError(l.T, os.RemoveAll(l.dir))
	for path, text := range files {
		require.NoError(l.T, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, text, 0o600)))
	}
	batch := &pgx.Batch{}
	batch.Queue("SELECT set_config('loopx_migrate.turning', 'yes', TRUE), set_config('synchronous_commit', 'off', TRUE)")
	for _, table := range slices.Backward(l.tables) {
		batch.Queue("DELETE FROM " + table)
	}
	for i, table := range l.tables {
		if i == len(l.tables)-1 {
			batch.Queue("DELETE FROM " + table) // the gate made an open fence row meanwhile
		}
		batch.Queue("INSERT INTO "+table+" SELECT * FROM jsonb_populate_recordset(NULL::"+table+", $1::text::jsonb)", rows[i])
	}
	require.NoError(l.T, l.admin.SendBatch(l.Context(), batch).Close())
}

// failAfter lets n more renames and commits happen and fails all later ones, until stop is called.
func failAfter(n int) (stop func()) {
	faultio.Interpose(func(e faultio.Effect) error {
		if visible(e) {
			if n--; n < 0 {
				return errors.New("the process was killed")
			}
		}
		return e.Do()
	})
	return func() { faultio.Interpose(nil) }
}

func visible(e faultio.Effect) bool {
	return slices.Contains([]string{"rename", "remove", "link", "commit"}, e.Kind) && !transient(e.Label)
}
