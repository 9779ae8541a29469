package cutover_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

func TestForwardAndBackRepeatedly_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			r := newRigWithRows(t, name, 70)
			for round := range fixture.Scale(2, 5) {
				r.migrateToSQLite()
				r.requireFixtureReceipts(authority.KindSQLite, name)
				r.appendCommits(authority.KindSQLite, fmt.Sprintf("round%d", round), 50)
				result := r.run(cutover.Request{Command: cutover.CommandRollback})
				if result.Facts["exported_transactions"] != "50" {
					t.Fatalf("exported %v", result.Facts)
				}
				r.requireAuthority(authority.KindFile)
				r.requireFixtureReceipts(authority.KindFile, name)
				want := authority.Cursor(r.rows + 50*(round+1))
				head, err := r.openStore(authority.KindFile, side.AccessUntouched).Load(context.Background())
				if err != nil || head.Cursor != want {
					t.Fatalf("head at %s, %v; want %s", head.Cursor, err, want)
				}
			}
		})
	}
}
