package render

import (
	"cmp"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/prune"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// LeftoverList is some of the leftovers of one or more Goals.
type LeftoverList []prune.Leftover

// TotalBytes returns their size.
func (ls LeftoverList) TotalBytes() (total int64) {
	for _, l := range ls {
		total += l.Bytes
	}
	return total
}

// PruneCommand returns the command that removes them.
func (ls LeftoverList) PruneCommand() cmdline.Line {
	line := cmdline.New(prune.CommandPrune)
	for _, l := range ls {
		line = line.With(cmdline.Separate("free", l.Name))
	}
	return line
}

// FormatSize formats the total size, or returns "" for an empty list.
func (ls LeftoverList) FormatSize() string {
	if len(ls) == 0 {
		return ""
	}
	return human.Size(ls.TotalBytes())
}

// LeftoverGroups sorts leftovers into those that can be removed (Free), those that only a rollback needs
// (Rollback, and Originals for Markdown files and PostgreSQL), and those that must stay (Kept). Giving up a rollback to
// originals frees no space, so it is never suggested.
type LeftoverGroups struct{ Free, Rollback, Originals, Kept LeftoverList }

func isAlwaysKept(l prune.Leftover) bool { return l.InServer || strings.HasPrefix(l.Name, "frozen/") }

// LeftoverGroup sorts leftovers by what needs them.
func LeftoverGroup(all []prune.Leftover) (s LeftoverGroups) {
	for _, l := range all {
		switch {
		case l.Needed == "":
			s.Free = append(s.Free, l)
		case l.Hold != "" && isAlwaysKept(l):
			s.Originals = append(s.Originals, l)
		case l.Hold != "":
			s.Rollback = append(s.Rollback, l)
		case !isAlwaysKept(l):
			s.Kept = append(s.Kept, l)
		}
	}
	return s
}

// DescribeFreeableSpace says how much can be freed, with and without the rollback.
func (s LeftoverGroups) DescribeFreeableSpace() string {
	text := cmp.Or(s.Free.FormatSize(), "Nothing") + " can be freed"
	switch {
	case len(s.Rollback) == 0:
		return text + "."
	case len(s.Free) == 0:
		return s.Rollback.FormatSize() + " can be freed by giving up the rollback."
	}
	return text + ", and " + s.Rollback.FormatSize() + " more by giving up the rollback."
}

// LeftoverTables lists leftovers with their sizes.
func LeftoverTables(all []prune.Leftover) []screen.Table {
	var t screen.Table
	for _, l := range all {
		if isAlwaysKept(l) {
			t.Add(l.Name, l.What+"; always kept")
			continue
		}
		about := human.Size(l.Bytes) + ", " + l.What
		if !l.Since.IsZero() {
			about += ", " + l.Since.Format("2006-01-02")
		}
		if l.Needed != "" {
			about += "; kept: " + l.Needed
		}
		t.Add(l.Name, about)
	}
	return []screen.Table{t}
}
