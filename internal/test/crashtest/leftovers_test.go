package crashtest

import (
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// agrees demands of an inspection that the line it prints to be run next does what the inspection
// leads to expect: it has a preview where nothing is held, or where all that is held may be accepted,
// and the line accepts that.
func (o operator) agrees(inspect []string) {
	o.t.Helper()
	seen := o.runCommand(inspect)
	final := func(h hold.Hold) bool { return !h.Acceptable }
	if seen.Exit != 0 && (len(seen.Facts.Holds) == 0 || slices.ContainsFunc(seen.Facts.Holds, final)) {
		return
	}
	if seen.Next == nil || seen.Ways[0].Need != "" {
		o.t.Fatalf("inspect exits %d, and prints no line that works: %+v", seen.Exit, seen.Ways)
	}
	if next := o.runCommand(seen.Next.Argv); next.Exit != 0 {
		o.t.Errorf("inspect exits %d, and the preview of its line %d %s", seen.Exit, next.Exit, next.ReasonCode)
	}
}

// leftoverOf is the one of that name.
func leftoverOf(t *testing.T, name string) leftover {
	t.Helper()
	all := loadLeftovers(t)
	i := slices.IndexFunc(all, func(l leftover) bool { return l.name == name })
	if i < 0 {
		t.Fatalf("there is no leftover %s", name)
	}
	return all[i]
}

// Whatever an earlier program left, this one leads out: by the lines it prints from status on,
// and from abort on.
func TestLeftovers_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	firsts := []string{"status", "abort"}
	for i, l := range loadLeftovers(t) {
		for _, first := range fixture.Scale(firsts[i%2:][:1], firsts) {
			t.Run(l.name+"/"+first, func(t *testing.T) {
				t.Parallel()
				o := operator{t: t, world: l.layOut(t), acknowledged: l.acknowledged}
				o.world.check(l.acknowledged)
				if first == "status" {
					o.agrees(o.line("inspect"))
				}
				if end := o.followAdvice(first); end != "" {
					t.Errorf("a dead end: %s", end)
				}
			})
		}
	}
}
