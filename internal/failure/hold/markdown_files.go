package hold

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// OldRelease is the code of the hold for Markdown files that may be written by a LoopX which
// ignores the writer fence.
const OldRelease = "loopx_0_5_1_seen"

// StateOutside is the code of the hold for a state file outside the Goal's project. Such a file is
// never written.
const StateOutside = "state_file_outside"

// Outside returns a hold if the state file is outside the Goal's project, where a rollback could
// not write it.
func Outside(registration fence.Registration, id string) []Hold {
	if !registration.Outside() {
		return nil
	}
	return []Hold{{Code: StateOutside, Record: id, Local: registration.StateFile,
		Detail: "the state file is outside the project's folder, and a rollback would write it"}}
}

// UnusedStores returns a hold for each journal, database or selector that exists although the Markdown
// files are the authority. LoopX leaves these after an import that was prepared but never applied.
// Each hold names the file to move away.
func UnusedStores(findings []string, place authority.Place) (holds []Hold) {
	paths := map[string]string{"journal_not_authority": place.Journal(), "database_not_authority": place.Database() + "*", "provider_preselected": place.Selector()}
	for _, finding := range findings {
		holds = append(holds, Hold{Code: finding, Record: place.GoalID(), Detail: "a leftover store, " + place.Rel(paths[finding]) + ", would briefly become the authority during a rollback",
			Remedy: "finish the import that LoopX prepared, or move that file away", Local: paths[finding]})
	}
	return holds
}

// Files returns the holds that block the migration of a Goal's Markdown files with the requested
// handoff mode.
func Files(goal *markdown.Goal, id string, registered fence.Registration) []Hold {
	holds := handoffModeHolds(goal, registered)
	if len(bytes.TrimSpace(goal.Files.State)) == 0 { // the lost file may have had a mode
		holds = nil
	}
	holds = append(holds, findingHolds(goal, id)...)
	if lastLockedByOldRelease(goal.Files) {
		holds = append(holds, Hold{Code: OldRelease, Record: id, Acceptable: true,
			Detail: "the lock's last holder was LoopX 1.1.0 or earlier, and releases before 1.0.4 can write to a frozen Goal"})
	}
	if head, err := goal.Projection(); err == nil {
		holds = append(holds, PlanningLimit(head, id)...)
	}
	return OncePerRecord(holds)
}

// findingHolds converts the findings that block a migration to holds. If an unclosed code fence hides Todos, it omits
// the missing sections, which are hidden too.
func findingHolds(goal *markdown.Goal, id string) (holds []Hold) {
	findings := goal.Holds()
	opened := slices.IndexFunc(goal.Findings, func(f markdown.Finding) bool { return f.Code == markdown.CodeOpenFence })
	isInOpenFence := func(f markdown.Finding) bool {
		return opened >= 0 && f.Code == markdown.CodeHiddenTodo && f.Line > goal.Findings[opened].Line
	}
	hidesTodos := slices.ContainsFunc(findings, isInOpenFence)
	for _, finding := range findings {
		h := OfFinding(finding, id)
		if isInOpenFence(finding) {
			h.Remedy = "close or remove what line " + strconv.Itoa(goal.Findings[opened].Line) + " opens"
		}
		if !hidesTodos || finding.Code != markdown.CodeSectionMissing {
			holds = append(holds, h)
		}
	}
	return holds
}

// findingRemedies are the remedies for findings whose codes also have other uses.
var findingRemedies = map[string]string{
	markdown.CodeTodoIDTwice:  "give one of them another `todo_id`, or delete it",
	markdown.CodeStateMissing: "restore the file or, if the project was moved or renamed, correct `repo` in the registry",
}

// OfFinding converts a finding in the Markdown files to a hold. The finding's value is text from the user's
// files, so it is left out of the hold's stored fields, which can be shared as evidence.
func OfFinding(finding markdown.Finding, id string) Hold {
	record := finding.TodoID
	switch {
	case record != "":
	case finding.File != "":
		record = finding.File
	case finding.Line > 0:
		record = reason.LineRecord(finding.Line)
	default:
		record = id
	}
	if finding.Key != "" {
		record += "." + finding.Key
	}
	h := Hold{Code: finding.Code, Record: record, Detail: finding.Detail, Acceptable: finding.Weight == markdown.Acceptable}
	h.Remedy = findingRemedies[finding.Code]
	if finding.Code == markdown.CodeStateUnreadable && finding.Key == "not_utf8" {
		h.Remedy = "save the file as UTF-8"
	}
	if finding.Code == markdown.CodeReadingsDiffer && finding.Value != "" {
		h.Remedy = "put the whole comment on one line, from `<!-- loopx:todo` to `-->`"
	}
	if finding.Code == markdown.CodeSectionMissing && finding.Value != "" {
		h.Local = strconv.Quote(finding.Value) // the user's own heading, shown only on the terminal
	}
	return h
}

// lastLockedByOldRelease reports whether LoopX 1.1.0 or earlier last held one of the Goal's locks.
// Only later releases write a host name into the lock file.
func lastLockedByOldRelease(files markdown.Files) bool {
	records := [][]byte{files.LockHolder}
	if lock, exists := files.Lease(".task-leases.lock"); exists {
		records = append(records, ForeignHolder(lock.Bytes))
	}
	for _, record := range records {
		var holder struct {
			Schema string `json:"schema_version"`
			Host   string `json:"host"`
			PID    int    `json:"pid"`
		}
		if json.Unmarshal(record, &holder) == nil && holder.PID != 0 && holder.Host == "" {
			return true
		}
	}
	return false
}

// Inexpressible converts an error from rendering a head as Markdown files to holds.
func Inexpressible(err error, goal string) []Hold {
	var held *markdown.HoldError
	var render *markdown.RenderError
	var record *head.RecordError
	switch {
	case errors.As(err, &held):
		var holds []Hold
		for _, finding := range held.Holds {
			holds = append(holds, OfFinding(finding, goal))
		}
		return holds
	case errors.As(err, &render):
		return []Hold{{Code: render.Reason, Record: render.TodoID + "." + render.Field, Detail: "Markdown cannot hold this value, so it would be lost"}}
	case errors.As(err, &record):
		return []Hold{{Code: record.Reason, Record: record.TodoID + "." + record.Field, Detail: "the Goal's current state breaks LoopX's rules for Todo records"}}
	}
	return []Hold{{Code: markdown.CodeStateUnreadable, Record: goal, Detail: err.Error()}}
}

// ForeignHolder takes the content of a lock file, which names the lock's last holder. It returns nil if that
// holder was loopx-migrate itself, and the content unchanged otherwise.
func ForeignHolder(record []byte) []byte {
	var holder struct {
		Operation string `json:"operation"`
	}
	if json.Unmarshal(record, &holder) == nil && strings.HasPrefix(holder.Operation, "loopx-migrate ") {
		return nil
	}
	return record
}
