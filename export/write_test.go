package export_test

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestWriteArchiveWritesTheSameBytesAsLoopX(t *testing.T) {
	for name, newSource := range sourcesOfFixtures {
		t.Run(name, func(t *testing.T) {
			want := fixture.Read(t, name, archiveName)
			path := newArchivePath(t)

			seal, err := export.WriteArchive(t.Context(), path, newSource(t))

			require.NoError(t, err)
			requireContent(t, path, want)
			ending := `,"sha256":"` + seal.SHA256.String() + "\"}\n"
			assert.Equal(t, string(want[len(want)-len(ending):]), ending,
				"the returned digest is not that of the last line")
			info, err := os.Stat(path)
			require.NoError(t, err)
			assert.Equal(t, fs.FileMode(0o600), info.Mode(), "wrong file mode")
			assertFiles(t, filepath.Dir(path), archiveName)
		})
	}
}

func TestWriteArchiveOmitsCommitsMadeAfterItBegan(t *testing.T) {
	source := sqliteSource(t)
	all := source.rows
	source.rows = all[:40]
	source.afterLoad = func() { source.rows = all }

	seal, err := export.WriteArchive(t.Context(), newArchivePath(t), source)

	require.NoError(t, err)
	assert.EqualValues(t, 40, seal.Cursor, "the archive ends at the wrong cursor")
	assert.Equal(t, source.row(40).Revision, seal.Revision, "the archive ends at the wrong revision")
	assert.EqualValues(t, 40, seal.Lineage.Transactions, "wrong number of commits")
}

// JavaScript strings may contain them. In Go they are encoded as WTF-8.
func TestWriteArchivePreservesLoneSurrogates(t *testing.T) {
	const (
		goal     = "g\xed\xa0\x80"
		identity = "file:00112233445566778899aabbccddeeff"
		state    = `{"goal_id":"g\ud800"}`
	)
	require.NoError(t, canonical.Check([]byte(state)))
	revision := fixture.SHA256([]byte(`{"goal_id":"g\ud800","previous_provider_revision":null,` +
		`"store_identity":"` + identity + `","transaction":{"cursor":"1","events":[],` +
		`"operation_id":"\udfff","projection":` + state + `,"receipts":[]}}`))
	source := &fakeSource{goal: goal, kind: authority.KindFile, identity: identity}
	source.add(authority.Transaction{
		Revision:    authority.Revision("file:1:" + revision[:24]),
		OperationID: "\xed\xbf\xbf",
		Events:      []byte("[]"),
		Receipts:    []byte("[]"),
		Projection:  []byte(state),
	})

	seal, err := export.WriteArchive(t.Context(), newArchivePath(t), source)

	require.NoError(t, err)
	assert.Equal(t, goal, seal.Goal, "the Goal's id changed")
}

func assertArchiveExistsError(t *testing.T, err error) {
	t.Helper()
	assertReason(t, err, export.ReasonExists)
	assert.ErrorIs(t, err, authority.ErrConflict)
	assert.ErrorIs(t, err, fs.ErrExist)
}

func TestWriteArchiveNeverOverwrites(t *testing.T) {
	for name, create := range map[string]func(path string) error{
		"file":          func(path string) error { return os.WriteFile(path, []byte("mine"), 0o600) },
		"dangling link": func(path string) error { return os.Symlink("nowhere", path) },
		"folder":        func(path string) error { return os.Mkdir(path, 0o700) },
	} {
		t.Run(name, func(t *testing.T) {
			path := newArchivePath(t)
			require.NoError(t, create(path))
			before := fixture.TreeHash(t, filepath.Dir(path))

			_, err := export.WriteArchive(t.Context(), path, tinySource(t))

			assertArchiveExistsError(t, err)
			fixture.Unchanged(t, filepath.Dir(path), before)
		})
	}
}

func TestWriteArchiveKeepsAFileThatAppearsMeanwhile(t *testing.T) {
	path := newArchivePath(t)
	source := tinySource(t)
	source.afterLoad = func() { require.NoError(t, os.WriteFile(path, []byte("mine"), 0o600)) }

	_, err := export.WriteArchive(t.Context(), path, source)

	assertArchiveExistsError(t, err)
	requireContent(t, path, []byte("mine"))
	assertFiles(t, filepath.Dir(path), archiveName)
}

func TestWriteArchiveRefusesAMissingFolder(t *testing.T) {
	path := filepath.Join(t.TempDir(), "missing", archiveName)

	_, err := export.WriteArchive(t.Context(), path, tinySource(t))

	assertReason(t, err, authority.ReasonWriteUnavailable)
	assert.ErrorIs(t, err, fs.ErrNotExist)
}

func TestCancelledWriteArchiveLeavesNoFile(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	source := tinySource(t)
	source.afterLoad = cancel
	path := newArchivePath(t)

	_, err := export.WriteArchive(ctx, path, source)

	assert.ErrorIs(t, err, context.Canceled)
	assertFiles(t, filepath.Dir(path))
}

// refusal is the part of an authority.Error that says what is wrong, and where.
type refusal struct {
	reason authority.Reason
	cursor authority.Cursor
	field  string
}

func violationAt(cursor authority.Cursor, field string) refusal {
	return refusal{authority.ReasonProtocolViolation, cursor, field}
}

// requireWriteRefused checks that WriteArchive refuses a source and leaves no file.
func requireWriteRefused(t *testing.T, source export.Source, want refusal) {
	t.Helper()
	path := newArchivePath(t)
	_, err := export.WriteArchive(t.Context(), path, source)
	var got *authority.Error
	require.ErrorAs(t, err, &got, "the history was not refused")
	assert.Equal(t, want, refusal{got.Reason, got.Cursor, got.Field}, "wrong refusal %q", err)
	assertFiles(t, filepath.Dir(path))
}

func TestWriteArchiveRefusesAnEmptyStore(t *testing.T) {
	source := &fakeSource{goal: "g", kind: authority.KindFile}
	requireWriteRefused(t, source, refusal{reason: authority.ReasonNone})
}

func TestWriteArchiveRefusesAStateOfAnotherGoal(t *testing.T) {
	source := tinySource(t)
	source.setState(2, `{"goal_id":"other"}`)
	requireWriteRefused(t, source, violationAt(2, "projection.goal_id"))
}

func TestWriteArchiveRefusesAStateWithoutAGoalID(t *testing.T) {
	source := tinySource(t)
	source.setState(3, `{}`)
	requireWriteRefused(t, source, violationAt(3, "projection.goal_id"))
}

func TestWriteArchiveRefusesAGapInTheCursors(t *testing.T) {
	source := tinySource(t)
	source.rows = slices.Delete(source.rows, 1, 2)
	requireWriteRefused(t, source, violationAt(3, "cursor"))
}

func TestWriteArchiveRefusesARepeatedOperationID(t *testing.T) {
	source := sqliteSource(t)
	source.row(6).OperationID = source.row(5).OperationID
	requireWriteRefused(t, source, violationAt(6, "operation_id"))
}

func TestWriteArchiveRefusesASourceThatIsRewrittenMeanwhile(t *testing.T) {
	source := tinySource(t)
	source.afterLoad = func() { source.setState(4, `{"goal_id":"goal-tiny"}`) }
	requireWriteRefused(t, source, refusal{reason: authority.ReasonRewritten, cursor: 4})
}

func TestWriteArchiveRefusesASourceThatIsTruncatedMeanwhile(t *testing.T) {
	source := tinySource(t)
	source.afterLoad = func() { source.rows = source.rows[:3] }
	requireWriteRefused(t, source, refusal{reason: authority.ReasonRewritten, cursor: 4})
}

func TestWriteArchiveRefusesALineOverTheLimit(t *testing.T) {
	source := tinySource(t)
	source.setState(4, `{"goal_id":"goal-tiny","text":"`+strings.Repeat("x", lineLimit)+`"}`)
	requireWriteRefused(t, source, refusal{reason: authority.ReasonCapacity, cursor: 4})
}

// The state is within the limit, but the archive's line around it is not.
func TestWriteArchiveRefusesAStateThatIsNestedTooDeeply(t *testing.T) {
	const depth = canonical.MaxDepth - 1
	nested := strings.Repeat("[", depth) + strings.Repeat("]", depth)
	source := sqliteSource(t)
	source.setState(2, `{"deep":`+nested+`,"goal_id":"`+source.goal+`"}`)
	requireWriteRefused(t, source, refusal{reason: authority.ReasonDepth, cursor: 2})
}

func TestWriteArchiveRefusesTheRevisionOfAnotherRow(t *testing.T) {
	for _, source := range []*fakeSource{tinySource(t), sqliteSource(t)} {
		t.Run(string(source.kind), func(t *testing.T) {
			source.row(2).Revision = source.row(3).Revision
			requireWriteRefused(t, source, violationAt(2, "provider_revision"))
		})
	}
}

const postgresIdentity = "postgresql:00112233445566778899aabbccddeeff"

// postgresSource returns a history whose revisions start at 7. PostgreSQL counts
// them independently of the cursors.
func postgresSource(t *testing.T) *fakeSource {
	source := tinySource(t)
	source.kind = authority.KindPostgreSQL
	source.identity = postgresIdentity
	for i := range source.rows {
		source.rows[i].Revision = authority.Revision(fmt.Sprintf("%s:%d", postgresIdentity, i+7))
	}
	return source
}

func TestPostgreSQLRevisionsNeedNotMatchTheCursors(t *testing.T) {
	_, err := export.WriteArchive(t.Context(), newArchivePath(t), postgresSource(t))
	assert.NoError(t, err)
}

func TestWriteArchiveRefusesAnInvalidPostgreSQLRevision(t *testing.T) {
	for name, revision := range map[string]authority.Revision{
		"zero":          postgresIdentity + ":0",
		"another store": "postgresql:ff112233445566778899aabbccddeeff:9",
	} {
		t.Run(name, func(t *testing.T) {
			source := postgresSource(t)
			source.row(3).Revision = revision
			requireWriteRefused(t, source, violationAt(3, "provider_revision"))
		})
	}
}

func TestExportOfARealJournalMatchesLoopXAndChangesNothing(t *testing.T) {
	dir := filepath.Join(fixture.Copy(t, "goal-file-v1"), "runtime", "authority", "file-v0")
	before := fixture.TreeHash(t, dir)
	journal, err := filestore.Open(filestore.Options{Dir: dir, GoalID: "harbour-crane"})
	require.NoError(t, err)
	defer journal.Close()
	path := newArchivePath(t)

	_, err = export.WriteArchive(t.Context(), path, journal)

	require.NoError(t, err)
	requireContent(t, path, fixture.Read(t, "archive-goal-file-v1", archiveName))
	fixture.Unchanged(t, dir, before)
}

// replacedSource takes another identity when its rows are read.
type replacedSource struct{ *fakeSource }

func (s replacedSource) Audit(
	ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error,
) (authority.Lineage, error) {
	s.identity = "file:ffffffffffffffffffffffffffffffff"
	return s.fakeSource.Audit(ctx, from, visit)
}

func TestWriteArchiveRefusesASourceThatIsReplacedMeanwhile(t *testing.T) {
	source := replacedSource{tinySource(t)}
	requireWriteRefused(t, source, refusal{reason: authority.ReasonRewritten, cursor: 4})
}

func TestWriteArchiveNamesAnOmittedArgument(t *testing.T) {
	_, err := export.WriteArchive(t.Context(), "", tinySource(t))
	assert.ErrorContains(t, err, "needs a path")

	_, err = export.WriteArchive(t.Context(), newArchivePath(t), nil)
	assert.ErrorContains(t, err, "a source")
}
