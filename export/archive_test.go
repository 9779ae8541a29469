package export_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestAuditOfLoopXArchiveReturnsTheExportedHistory(t *testing.T) {
	for name, newSource := range sourcesOfFixtures {
		t.Run(name, func(t *testing.T) {
			source := newSource(t)
			path := fixture.Path(t, name, archiveName)
			visited := 0

			lineage, err := openArchive(t, path).Audit(t.Context(), nil, func(row authority.Row) error {
				visited++
				require.Equal(t, *source.row(visited), row, "row %d differs", visited)
				return nil
			})

			require.NoError(t, err)
			assert.Equal(t, len(source.rows), visited, "wrong number of rows")
			assert.Equal(t, lineageOf(source.rows).Logical, lineage.Logical, "wrong logical digest")
			assert.Equal(t, source.identity, lineage.Identity, "wrong store identity")
			assert.Equal(t, export.FormatArchive, lineage.Format, "wrong format")
			assert.EqualValues(t, len(fixture.Read(t, name, archiveName)), lineage.Bytes, "wrong size")
			events, receipts := countEventsAndReceipts(t, source.rows)
			assert.Equal(t, events, lineage.Events, "wrong number of events")
			assert.Equal(t, receipts, lineage.Receipts, "wrong number of receipts")

			seal, err := export.VerifyFile(t.Context(), path)
			require.NoError(t, err)
			assert.Equal(t, lineage, seal.Lineage, "VerifyFile and Audit disagree")
		})
	}
}

func countEventsAndReceipts(t *testing.T, rows []authority.Row) (events, receipts uint64) {
	t.Helper()
	count := func(array []byte) uint64 {
		var elements []json.RawMessage
		require.NoError(t, json.Unmarshal(array, &elements))
		return uint64(len(elements))
	}
	for _, row := range rows {
		events += count(row.Events)
		receipts += count(row.Receipts)
	}
	return events, receipts
}

func TestOpenArchiveReportsAMissingFile(t *testing.T) {
	_, err := export.OpenArchive(newArchivePath(t))

	assert.ErrorIs(t, err, authority.ErrMissing)
	assert.ErrorIs(t, err, fs.ErrNotExist)
}

func TestOpenArchiveRefusesAFolder(t *testing.T) {
	_, err := export.OpenArchive(t.TempDir())

	assert.ErrorIs(t, err, authority.ErrUnavailable)
}

func TestOpenArchiveParsesLinesOnlyUpToTheLimit(t *testing.T) {
	for size, message := range map[int]string{
		lineLimit:     "not JSON",
		lineLimit + 1: "longer than 67108864 bytes",
	} {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) {
			line := append(bytes.Repeat([]byte("x"), size), '\n')

			_, err := export.OpenArchive(writeTempFile(t, line))

			assert.ErrorIs(t, err, authority.ErrFailed)
			assert.ErrorContains(t, err, message)
		})
	}
}

func TestAuditResumesAfterABookmarkOfTheExportedStore(t *testing.T) {
	rows := sqliteSource(t).rows
	archive := openArchive(t, fixture.Path(t, "archive-traps-sqlite", archiveName))
	for _, cursor := range []authority.Cursor{0, 1, 17, 64, 65, 70} {
		t.Run(fmt.Sprint("cursor ", cursor), func(t *testing.T) {
			bookmark := lineageOf(rows[:cursor]).End
			last := cursor

			lineage, err := archive.Audit(t.Context(), &bookmark, func(row authority.Row) error {
				require.Equal(t, last+1, row.Cursor, "a row was skipped or repeated")
				last = row.Cursor
				return nil
			})

			require.NoError(t, err)
			assert.EqualValues(t, 70, last, "the audit ended at the wrong row")
			assert.Equal(t, lineageOf(rows).Logical, lineage.Logical, "wrong logical digest")
		})
	}
}

func TestAuditRefusesABookmarkOfAnotherHistory(t *testing.T) {
	rows := sqliteSource(t).rows
	archive := openArchive(t, fixture.Path(t, "archive-traps-sqlite", archiveName))
	for field, change := range map[string]func(*authority.Bookmark){
		"revision": func(b *authority.Bookmark) { b.Revision += "0" },
		"state":    func(b *authority.Bookmark) { b.StateDigest = authority.DigestOf([]byte("{}")) },
		"prefix":   func(b *authority.Bookmark) { b.Logical = authority.NewLogicalHash().State() },
		"cursor":   func(b *authority.Bookmark) { b.Cursor += 70 },
	} {
		for _, cursor := range []int{1, 17, 64, 65, 70} {
			t.Run(fmt.Sprintf("another %s at %d", field, cursor), func(t *testing.T) {
				bookmark := lineageOf(rows[:cursor]).End
				change(&bookmark)

				_, err := archive.Audit(t.Context(), &bookmark, nil)

				assert.ErrorIs(t, err, authority.ErrFailed)
				assertReason(t, err, authority.ReasonRewritten)
			})
		}
	}
}

func TestAuditReturnsTheErrorOfItsVisitor(t *testing.T) {
	archive := openArchive(t, fixture.Path(t, "archive-tampered", archiveName))
	errStop := errors.New("stop")

	_, err := archive.Audit(t.Context(), nil, func(authority.Row) error { return errStop })

	assert.ErrorIs(t, err, errStop)
}

func TestAuditStopsWhenCancelled(t *testing.T) {
	archive := openArchive(t, fixture.Path(t, "archive-tampered", archiveName))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := archive.Audit(ctx, nil, nil)

	assert.ErrorIs(t, err, context.Canceled)
}

func TestVerifyRefusesAnArchiveOverwrittenAfterOpening(t *testing.T) {
	path := writeTempFile(t, fixture.Read(t, "archive-tampered", archiveName))
	archive := openArchive(t, path)
	another := fixture.Read(t, "archive-traps-file", archiveName)
	require.NoError(t, os.WriteFile(path, another, 0o600))

	_, err := archive.Verify(t.Context())

	assertReason(t, err, authority.ReasonRewritten)
}

func TestHeaderDescribesTheExportedStore(t *testing.T) {
	source := tinySource(t)
	want := export.Header{
		Goal:       "goal-tiny",
		Kind:       authority.KindFile,
		Identity:   source.identity,
		Cursor:     4,
		Revision:   source.row(4).Revision,
		Projection: source.row(4).StateDigest,
	}

	archive := openArchive(t, fixture.Path(t, "archive-tampered", archiveName))

	assert.Equal(t, want, archive.Header(), "wrong header")
}
