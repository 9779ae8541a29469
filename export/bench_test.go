package export_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// generatedSource returns a SQLite store's history of a Goal with 100 Todos.
func generatedSource(commits int) *fakeSource {
	const identity = "sqlite:00112233445566778899aabbccddeeff"
	s := &fakeSource{goal: fixture.HistoryGoal, kind: authority.KindSQLite, identity: identity}
	for step := range fixture.History(1, commits, 100, 200) {
		s.add(authority.Transaction{
			Revision:    authority.Revision(fmt.Sprintf("%s:%d", identity, step.Cursor)),
			OperationID: step.OperationID,
			Events:      step.Events,
			Receipts:    step.Receipts,
			Projection:  step.Projection,
		})
	}
	return s
}

func BenchmarkWriteArchive(b *testing.B) {
	source, dir := generatedSource(1000), b.TempDir()
	for i := 0; b.Loop(); i++ {
		_, err := export.WriteArchive(b.Context(), filepath.Join(dir, fmt.Sprint(i)), source)
		require.NoError(b, err)
	}
}

func BenchmarkVerifyFile(b *testing.B) {
	path := newArchivePath(b)
	_, err := export.WriteArchive(b.Context(), path, generatedSource(1000))
	require.NoError(b, err)
	for b.Loop() {
		_, err := export.VerifyFile(b.Context(), path)
		require.NoError(b, err)
	}
}
