package reconcile

import (
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestDecide(t *testing.T) {
	for _, c := range []struct {
		copies          string // one letter a commit
		trusted, chosen int
		diverged        []int
	}{
		{"ab abcd abc", 0, 1, nil},
		{"abcd ab", 1, 0, nil},
		{"abc abc", 1, 0, nil},
		{"abx abcd", 0, 0, []int{1}},
		{"abxyz abc", 1, 1, []int{0}},
		{"abx ab abcd", 1, 0, []int{2}},
		{"abx abc abcd", 1, 2, []int{0}},
		{"x y z", 2, 2, []int{0, 1}},
	} {
		var histories []History
		for commits := range strings.FieldsSeq(c.copies) {
			var h History
			for i := range commits {
				h = append(h, authority.DigestOf([]byte(commits[:i+1])))
			}
			histories = append(histories, h)
		}
		if chosen, diverged := Decide(histories, c.trusted); chosen != c.chosen || !slices.Equal(diverged, c.diverged) {
			t.Errorf("%q trusting %d: chose %d and left %v, want %d and %v", c.copies, c.trusted, chosen, diverged, c.chosen, c.diverged)
		}
	}
}
