package sqlitestore

import (
	"crypto/sha256"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

// BenchmarkVerifiedRead measures a receipt lookup and a scan of 100 commits at random cursors, as a multiple of the
// time that one core needs for the digests that the format requires: "xhash" by the clock, "xhash-cpu" in processor
// time.
func BenchmarkVerifiedRead(b *testing.B) {
	const pageLength = 100
	rows, _ := benchRows(b, 10*checkpointInterval)
	c := newCandidate(b, candidateOptions(b, fixture.HistoryGoal, identitySmall))
	requireLoaded(b, c, slices.Values(rows))
	require.NoError(b, c.Seal(b.Context()))
	s := openStore(b, Options{Path: c.options.Path, GoalID: fixture.HistoryGoal, Mode: ReadWrite})

	b.Run("receipt", func(b *testing.B) {
		compareReadWithHashing(b, rows, 1, func(first int) error {
			_, err := s.Receipt(b.Context(), rows[first].OperationID)
			return err
		})
	})
	b.Run("scan", func(b *testing.B) {
		// A scan also verifies the row after its page.
		compareReadWithHashing(b, rows, pageLength+1, func(first int) error {
			_, err := s.Scan(b.Context(), authority.Cursor(first), pageLength)
			return err
		})
	})
}

// compareReadWithHashing alternates a read that verifies count rows from index first on with the hashing of the
// head and of all rows since the preceding checkpoint.
func compareReadWithHashing(b *testing.B, rows []authority.Row, count int, read func(first int) error) {
	random := rand.New(rand.NewPCG(1, 2))
	var total againstHash
	var durations []time.Duration
	for b.Loop() {
		first := random.IntN(len(rows) - count + 1)
		wall, cpu := timed(func() { require.NoError(b, read(first)) })
		hashWall, hashCPU := timed(func() {
			hashStatesAndCommits(rows[len(rows)-1:])
			hashStatesAndCommits(rows[first-first%checkpointInterval : first+count])
		})
		durations = append(durations, wall)
		total.wall += wall
		total.cpu += cpu
		total.hashWall += hashWall
		total.hashCPU += hashCPU
	}
	total.report(b)
	b.ReportMetric(storetest.Percentile(durations, 95).Seconds()*1000, "ms/p95")
}

// hashStatesAndCommits hashes each row's state, and then its state with its events and receipts.
func hashStatesAndCommits(rows []authority.Row) {
	for _, row := range rows {
		sha256.Sum256(row.Projection)
		commit := sha256.New()
		commit.Write(row.Events)
		commit.Write(row.Projection)
		commit.Write(row.Receipts)
		commit.Sum(nil)
	}
}
