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

func TestChoosePrefersWorkToAnEpochCommit(t *testing.T) {
	skipped := Copy{History: History{{1}, {9}}, Operations: []string{"a", "loopx-migrate:lease-epochs:1"}}
	worked := Copy{History: History{{1}, {2}}, Operations: []string{"a", "b"}}
	older := Copy{History: History{{1}}, Operations: []string{"a"}}
	if got := Choose([]Copy{skipped, worked}, 0); got.Operations[1] != "b" {
		t.Errorf("chose %q over the copy with more work", got.Operations)
	}
	if got := Choose([]Copy{older, skipped}, 0); got.End() != 2 {
		t.Errorf("chose %q over the copy with higher epochs", got.Operations)
	}
}
