package sqlitestore_test

import (
	"database/sql"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The judge is the commit that follows.
func TestObstacleAgreesWithACommit(t *testing.T) {
	t.Parallel()
	const guard = `CREATE TABLE flags (closed); CREATE TRIGGER guard BEFORE INSERT ON commits WHEN (SELECT closed FROM flags) BEGIN SELECT RAISE(ABORT, 'closed: ask Ops'); END;`
	for statements, want := range map[string]string{
		"SELECT 1":                             "",
		guard + "INSERT INTO flags VALUES (0)": "",
		guard + "INSERT INTO flags VALUES (1)": "closed: ask Ops",
		`CREATE TABLE "au""dit" (id TEXT UNIQUE NOT NULL); CREATE TRIGGER log AFTER INSERT ON commits BEGIN INSERT INTO "au""dit" VALUES (new.operation_id); END`: "",
		`CREATE TRIGGER keep BEFORE DELETE ON commits BEGIN SELECT RAISE(ABORT, 'append only'); END`:                                                              "",
		`CREATE UNIQUE INDEX digests ON commits (commit_digest)`:                                                                                                  "",
		`CREATE UNIQUE INDEX one ON commits (length(commit_digest))`:                                                                                              "UNIQUE",
		`CREATE TRIGGER stay BEFORE UPDATE ON head BEGIN SELECT RAISE(FAIL, 'maintenance'); END`:                                                                  "maintenance",
		`CREATE TRIGGER log AFTER INSERT ON commits BEGIN INSERT INTO gone VALUES (1); END`:                                                                       "no such table",
	} {
		dir := t.TempDir()
		options := sqlitestore.Options{Path: filepath.Join(dir, "goal.sqlite"), GoalID: "g", Mode: sqlitestore.ReadWrite}
		empty, err := sqlitestore.CreateCandidate(t.Context(), sqlitestore.CandidateOptions{Path: options.Path, GoalID: "g", Identity: "sqlite:0123456789abcdef0123456789abcdef"})
		if err != nil || empty.Close() != nil {
			t.Fatal(err)
		}
		commit := func(id string, expected authority.Revision) (authority.Applied, error) {
			s, err := sqlitestore.Open(options)
			if err != nil {
				t.Fatal(err)
			}
			applied, err := s.Commit(t.Context(), authority.CommitRequest{Expected: expected, OperationID: id, Events: []byte("[]"), Projection: []byte(`{"a":"` + id + `"}`), Receipts: []byte("[]")})
			return applied, errors.Join(err, s.Close())
		}
		first, err := commit("first", "")
		db, unopened := sql.Open("sqlite", options.Path)
		if err != nil || unopened != nil {
			t.Fatal(err, unopened)
		}
		if _, err := db.ExecContext(t.Context(), statements); errors.Join(err, db.Close()) != nil {
			t.Fatal(statements, err)
		}
		before, reading := fixture.TreeHash(t, dir), options
		reading.Mode = sqlitestore.Untouched
		s, err := sqlitestore.Open(reading)
		if err != nil {
			t.Fatal(err)
		}
		obstacle, err := s.Obstacle(t.Context())
		if err = errors.Join(err, s.Close()); err != nil || !strings.Contains(obstacle, want) || (obstacle == "") != (want == "") {
			t.Errorf("%s: %q, %v", statements, obstacle, err)
		}
		fixture.Unchanged(t, dir, before)
		if _, err := commit("second", first.Revision); (err == nil) != (want == "") {
			t.Errorf("%s: the commit answers %v", statements, err)
		}
	}
}
