package markdown

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// No store has a state file's prose. A saved copy's prose goes only into a file that has none of its own. Agents have
// been reading any other file, and nothing records whether a missing line was lost or deleted, so the copy that has the
// line is only named.

// LoopXStub is what LoopX writes in the place of a lost state file (projection_document.py).
const LoopXStub = "# Recovered Todo projection\n\n" +
	"> Regenerated from canonical Todo authority. Non-Todo sections are not in this provider snapshot and were not recovered. This is a Todo projection, not a complete Goal-state restore."

// BlankFile is what a restore writes if neither the backup nor this host has a state file.
const BlankFile = "---\nstatus: active\nowner_mode: goal\n---\n\n# Active Goal State\n\n" +
	"## " + HeadingUser + "\n\n## " + HeadingAgent + "\n\n"

// SavedCopy is a saved version of the state file.
type SavedCopy struct {
	Where   string
	SavedAt time.Time
	State   []byte
}

func (c SavedCopy) describe() string {
	return c.Where + ", saved " + c.SavedAt.UTC().Format(time.DateTime) + " UTC"
}

// ProseComparison is what a state file lacks of its saved copies. The zero value means nothing.
type ProseComparison struct {
	// Where is the first copy that Notes names.
	Where string
	// Restored is a saved copy with the Todos that the state file displays, if that has no prose, and otherwise nil.
	Restored []byte
	// Redundant has the generated lines of the state file, which Restored leaves out on purpose.
	Redundant []byte
	// IsShortened is set if a saved copy has prose that stays out of the file.
	IsShortened bool
	// Notes name the copy that was restored, and those with prose that stays out.
	Notes []string
}

// RestoreProse gives a state file without prose that of the newest copy which has any. The copies come newest first, and are
// read only as far as needed.
func RestoreProse(state []byte, copies iter.Seq[SavedCopy]) ProseComparison {
	if len(listProse(state)) > 0 {
		return ProseComparison{}
	}
	for c := range copies {
		if len(listProse(c.State)) == 0 {
			continue
		}
		displayed := slices.DeleteFunc(listTodoSections(state), isUnmarked)
		return ProseComparison{
			Where:     c.Where,
			Restored:  replaceTodoSections(c.State, displayed),
			Redundant: extractGeneratedLines(state),
			Notes:     []string{"a state file without prose gets that of " + c.describe()},
		}
	}
	return ProseComparison{}
}

// CompareProse is like [Restore], but also names each copy with a line of prose that neither the file nor a newer copy has.
// written is the file that has replaced state, or nil before that.
func CompareProse(state, written []byte, copies iter.Seq[SavedCopy]) ProseComparison {
	found := RestoreProse(state, copies)
	known := map[string]bool{}
	for _, text := range [][]byte{state, found.Restored, written} {
		for line := range strings.Lines(string(text)) {
			known[trimLine(line)] = true
		}
	}
	for c := range copies {
		before := len(known)
		for _, line := range listProse(c.State) {
			known[line] = true
		}
		if missing := len(known) - before; missing > 0 {
			found.Where = cmp.Or(found.Where, c.Where)
			found.IsShortened = true
			note := "the state file lacks " + human.Count(missing, "line") + " of " + c.describe()
			found.Notes = append(found.Notes, note)
		}
	}
	return found
}

func extractGeneratedLines(state []byte) (generated []byte) {
	for line := range strings.Lines(string(state)) {
		if isGenerated(trimLine(line)) {
			generated = append(generated, line+"\n"...)
		}
	}
	return generated
}

// listProse returns the lines that are neither generated nor part of a Todo or of a Todo section. In a file that
// LoopX cannot read, nothing is known to be a Todo.
func listProse(state []byte) (lines []string) {
	doc := Parse(state)
	blocks, err := doc.Blocks()
	if err != nil {
		blocks = []Block{{Text: string(state), Todos: RoleUnknown}}
	}
	beginsRow := map[int]bool{}
	if listing, err := doc.Read(Later); err == nil {
		for _, row := range listing.Rows {
			beginsRow[row.Line] = true
		}
	}
	number, isInRow := 0, false
	for _, b := range blocks {
		for raw := range strings.Lines(b.Text) {
			number++
			isInRow = beginsRow[number] || (isInRow && strings.HasPrefix(raw, " "))
			if line := trimLine(raw); b.Todos == RoleUnknown && !isInRow && !isGenerated(line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// trimLine removes white space, a byte order mark, and the zeros that a power loss can leave.
func trimLine(line string) string { return strings.Trim(line, " \t\r\n\x00\ufeff") }

var (
	stubLines = strings.Split(LoopXStub+"\n"+BlankFile+"## "+HeadingArchive, "\n")
	// stamps begin the lines that LoopX writes by itself.
	stamps = []string{"updated_at:", "goal_id:", "handoff_mode:", "<!-- loopx:"}
)

func isGenerated(line string) bool {
	isStamp := slices.ContainsFunc(stamps, func(stamp string) bool { return strings.HasPrefix(line, stamp) })
	return isStamp || slices.Contains(stubLines, line)
}
