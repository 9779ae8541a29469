package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

var actions = map[string]string{
	"cutover": "Migrate", "rollback": "Roll back", "freeze": "Freeze", "import": "Copy", "compare": "Compare",
	"promote": "Promote", "abort": "Abort the move of", "resume": "Resume the move of", "adopt": "Adopt",
	"grant": "Grant access to", "revoke": "Revoke access to", "export": "Export", "prune": "Prune",
	"project": "Update the state file of", "upgrade-head": "Upgrade the head of", "rebind": "Rebind", "restore": "Restore",
	"leave": "Leave",
}

// Action says what a command does, to be followed by the Goal's id.
func Action(command string) string { return cmp.Or(actions[command], "Run "+command+" on") }

// Failure returns the beginning of a command's error message. command and goal may be empty.
func Failure(command, goal string) string {
	switch {
	case command == "":
		return "Error"
	case goal == "" && command == request.CommandCompare:
		return "Cannot compare the stores"
	case goal == "":
		return command + " failed"
	case actions[command] == "":
		return command + " of " + goal + " failed"
	}
	return "Cannot " + strings.ToLower(actions[command]) + " " + goal
}

// Question returns the question that asks whether to execute a previewed command.
func Question(command string) string { return Imperative(command) + " now?" }

// Imperative returns the words that ask for a command to be executed.
func Imperative(command string) string {
	action := actions[command]
	for _, object := range []string{" the move of", " to", " of"} {
		action = strings.TrimSuffix(action, object)
	}
	return cmp.Or(action, "Run "+command)
}

// Moves reports whether a command ends with another store as the authority.
func Moves(command string) bool {
	return command == request.CommandCutover || command == request.CommandPromote || command == request.CommandRollback
}

// IsStage reports whether a command is a move, or begins, continues or cancels one.
func IsStage(command string) bool {
	return Moves(command) || slices.Contains([]string{
		request.CommandFreeze, request.CommandImport, request.CommandCompare, request.CommandAbort, request.CommandResume,
	}, command)
}

// StoreName names a kind of store in a heading or a table.
func StoreName(kind authority.Kind) string {
	names := map[authority.Kind]string{authority.KindLegacy: "Markdown files", authority.KindFile: "JSON journal"}
	return cmp.Or(names[kind], kind.Called())
}

// Mode explains a handoff mode.
func Mode(mode string) string {
	return map[string]string{
		"soft_claim": "agents claim Todos and take no leases",
		"hard_lease": "agents must lease a Todo to claim, change or complete it",
	}[mode]
}

// Hold explains a group of holds on one line. The text may include a local path, so it is for the terminal only.
func Hold(group hold.Group) string {
	if local := group.Holds[0].Local; local != "" {
		return group.Means() + " [" + local + "]"
	}
	return group.Means()
}

// HoldKeys identifies holds by their codes and records, for screen.Table.Summarizes.
func HoldKeys(holds []hold.Hold) (keys []string) {
	for _, h := range holds {
		keys = append(keys, h.Code+":"+h.Record)
	}
	return keys
}

// HoldSubjects returns the lines that say what a group of holds concerns: its Todos, processes or other records, and
// the first one's path.
func HoldSubjects(group hold.Group) (lines []string) {
	if reason.Of(group.Code).OfValue {
		return listValues(group)
	}
	first := group.Holds[0]
	isOnlyAKey := first.Record == "state_file" || reason.Of(group.Code).OfWholeGoal
	// A path names its file and line better than the record does.
	isInPath := first.Local != "" && (strings.Contains(first.Local, first.Record) || reason.IsLineRecord(first.Record))
	if !isOnlyAKey && !isInPath && first.Record != "" {
		lines = append(lines, "affected: "+nameRecords(group))
	}
	if group.Code == markdown.CodeFieldNotHeld && len(group.Holds) > namedRecords {
		lines = append(lines, "fields: "+countFields(group))
	}
	if isInPath && len(group.Holds) > 1 {
		return append(lines, fmt.Sprintf("%s, and %d more (--details)", first.Local, len(group.Holds)-1))
	}
	if first.Local != "" {
		lines = append(lines, first.Local)
	}
	return lines
}

// listValues names every value of a group, under what happens to it.
func listValues(group hold.Group) (lines []string) {
	records := map[string][]string{}
	for _, h := range group.Holds {
		records[h.Detail] = append(records[h.Detail], h.Record)
	}
	for _, detail := range slices.Sorted(maps.Keys(records)) {
		if len(records) > 1 {
			lines = append(lines, detail)
		}
		lines = append(lines, "affected: "+strings.Join(records[detail], ", "))
	}
	return lines
}

// IsCommand reports whether a note's text is a command of LoopX, which CommandTables shows.
func IsCommand(note cutover.Note) bool {
	return note.Label == human.ReleaseLabel || note.Label == human.RepairLabel
}

// CommandTables shows the commands of LoopX that clear the holds of blocked plans.
func CommandTables(plans ...cutover.Plan) (tables []screen.Table) {
	held := slices.DeleteFunc(slices.Clone(plans), func(p cutover.Plan) bool { return cutover.CheckHolds(p) == nil })
	for _, kind := range []struct{ label, title string }{
		{human.ReleaseLabel, "Make sure that its agent has ended. Then, to release a lease:"},
		{human.RepairLabel, "To clear a hold with LoopX:"},
	} {
		table := screen.Table{Title: kind.title, Commands: true}
		for _, p := range held {
			for _, note := range p.Notes {
				if note.Label == kind.label {
					table.Add(note.Text)
				}
			}
		}
		if len(table.Rows) > 0 {
			tables = append(tables, table)
		}
	}
	return tables
}

// countFields names every field of a group whose records end with one, so that a common one hides no other.
func countFields(group hold.Group) string {
	counts := map[string]int{}
	for _, h := range group.Holds {
		counts[h.Record[strings.LastIndex(h.Record, ".")+1:]]++
	}
	var names []string
	for _, field := range slices.Sorted(maps.Keys(counts)) {
		names = append(names, fmt.Sprintf("%s (%d)", field, counts[field]))
	}
	return strings.Join(names, ", ")
}

// namedRecords is the number of records that nameRecords names.
const namedRecords = 2

func nameRecords(group hold.Group) string {
	if more := len(group.Holds) - namedRecords; more > 0 {
		return fmt.Sprintf("%s, %s and %d more", group.Holds[0].Record, group.Holds[1].Record, more)
	}
	return group.Examples()
}
