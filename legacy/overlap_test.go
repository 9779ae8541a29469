package legacy

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/coordination"
)

func TestOverlapsAgreeWithComparingEveryPair(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	named := 0
	for range 500 {
		var leases []Lease
		for i := range 6 {
			scopes := []string{}
			for range random.IntN(3) {
				segments := make([]string, 1+random.IntN(4))
				for s := range segments {
					segments[s] = pick("a", "b", "c", "d", "e", "f", "", "*", "*.go", "**")
				}
				scopes = append(scopes, strings.Join(segments, "/"))
			}
			record, err := json.Marshal(map[string]any{"status": pick("active", "active", "released"), "write_scopes": scopes, "write_repository": pick("", "x", "y")})
			if err != nil {
				t.Fatal(err)
			}
			leases = append(leases, Lease{TodoID: fmt.Sprint("todo_", i), Record: record})
		}
		var got, want []string
		for i, b := range leases {
			first := slices.IndexFunc(leases[:i], func(a Lease) bool {
				x, y := a.text("write_repository"), b.text("write_repository")
				return a.Status() == "active" && b.Status() == "active" && (x == "" || y == "" || x == y) && coordination.ScopesOverlap(a.Scopes(), b.Scopes())
			})
			if first >= 0 {
				want = append(want, leases[first].TodoID+" "+b.TodoID)
			}
		}
		for _, f := range findOverlaps(leases) {
			got = append(got, f.TodoID+" "+f.Key)
		}
		if named += len(want); !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q for %s", got, want, leases)
		}
	}
	if named < 100 {
		t.Errorf("only %d overlaps were generated", named)
	}
}
