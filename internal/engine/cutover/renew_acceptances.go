package cutover

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// renewAcceptances accepts each hold that an earlier migration accepted, if the text that it
// concerns has not changed since, and returns those acceptances. It covers only findings in the
// state file: never lost commits, ownership or running writers. If an earlier migration's data
// cannot be read, the operator is asked again.
func (pl planner) renewAcceptances(goal *markdown.Goal, holds []hold.Hold) (renewed []manifest.Accepted) {
	now := acceptableFindings(goal)
	if len(now) == 0 {
		return nil
	}
	earlier := map[findingText]manifest.Accepted{}
	for _, id := range observe.ClosedMigrationIDs(pl.seen) {
		if closed, err := pl.f.Folder.LoadClosed(id); err == nil {
			pl.indexAcceptancesByText(earlier, closed.Manifest)
		}
	}
	pl.indexAcceptancesByText(earlier, pl.seen.Snapshot.Manifest)
	for i, h := range holds {
		if accepted, same := earlier[now[holdKey{h.Code, h.Record}]]; same && h.Acceptable {
			accepted.Record = h.Record // the name may contain a line number, which may have changed
			accepted.OperationID = ""
			holds[i].Accepted = true
			renewed = append(renewed, accepted)
		}
	}
	return renewed
}

// indexAcceptancesByText adds the acceptances of migration m to the map, keyed by the text that each
// concerned when the state file was frozen. m may be nil.
func (pl planner) indexAcceptancesByText(to map[findingText]manifest.Accepted, m *manifest.Manifest) {
	if m == nil || m.Kept == nil {
		return
	}
	kept, err := statefile.ReadOriginals(pl.f.Place, m.Kept)
	if err != nil {
		return
	}
	then := acceptableFindings(markdown.Inspect(kept.Files, pl.f.Now()))
	for _, accepted := range m.Accepted {
		if record, found := then[holdKey{accepted.Hold, accepted.Record}]; found {
			to[record] = accepted
		}
	}
}

type holdKey struct{ code, record string }

// findingText identifies a finding in the state file by its kind and the text that it concerns.
type findingText struct{ code, key, text string }

// acceptableFindings returns the findings in a state file that an operator may accept. A finding's
// text runs from its Todo's line through its own line and the indented lines after it. If the
// finding names no line, its text is the whole file.
func acceptableFindings(goal *markdown.Goal) map[holdKey]findingText {
	findings := slices.DeleteFunc(goal.Holds(), func(f markdown.Finding) bool {
		return f.Weight != markdown.Acceptable || f.Code == markdown.CodeWriterDied
	})
	if len(findings) == 0 || goal.Listing == nil {
		return nil
	}
	todoLines := map[string]int{}
	for _, row := range goal.Listing.Rows {
		if row.TodoID != "" {
			todoLines[row.TodoID] = row.Line
		}
	}
	lines := bytes.Split(goal.Files.State, []byte("\n"))
	records := map[holdKey]findingText{}
	for _, f := range findings {
		text := goal.Files.State
		first := cmp.Or(todoLines[f.TodoID], f.Line)
		if 0 < first && first <= f.Line && f.Line <= len(lines) {
			last := f.Line
			for last < len(lines) && len(bytes.TrimLeft(lines[last], " \t")) < len(lines[last]) {
				last++
			}
			text = bytes.Join(lines[first-1:last], []byte("\n"))
		}
		h := hold.OfFinding(f, goal.Files.Goal)
		name := holdKey{h.Code, h.Record}
		records[name] = findingText{f.Code, f.Key, records[name].text + string(text)}
	}
	return records
}
