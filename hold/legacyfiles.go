package hold

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// OldRelease names a Goal whose files may be written by a LoopX that a fence does not stop.
const OldRelease = "loopx_0_5_1_seen"

// StateOutside is a state file outside the Goal's project, which is never written.
const StateOutside = "state_file_outside"

// Outside is the hold of a Goal whose state file the way back could not write.
func Outside(registration fence.Registration, id string) []Hold {
	if !registration.Outside() {
		return nil
	}
	return []Hold{{Code: StateOutside, Record: id,
		Detail: "the state file is outside the project's folder, and a rollback would write it: move it into the project"}}
}

// Beside are the holds for what LoopX left beside legacy files that are the authority, each with the file to move: a
// journal, a database, or a selector that names one. An import that was prepared and never applied leaves them.
func Beside(findings []string, place authority.Place) (holds []Hold) {
	paths := map[string]string{"journal_not_authority": place.Journal(), "database_not_authority": place.Database() + "*", "provider_preselected": place.Selector()}
	for _, finding := range findings {
		holds = append(holds, Hold{Code: finding, Record: place.GoalID(), Detail: "it would become the authority for a moment during a rollback: " +
			"finish the import that LoopX prepared, or move " + place.Rel(paths[finding]) + " away"})
	}
	return holds
}

// Files is what stands against a migration of legacy files to the mode that it asks for.
func Files(goal *legacy.Goal, id string, registered fence.Registration) []Hold {
	holds := handoffModeHolds(goal, registered)
	for _, finding := range goal.Holds() {
		holds = append(holds, OfFinding(finding, id))
	}
	if lastLockedByOldRelease(goal.Files) {
		holds = append(holds, Hold{Code: OldRelease, Record: id, Acceptable: true,
			Detail: "the lock's last holder was LoopX 1.1.0 or earlier, and releases before 1.0.4 can write behind a fence: stop or upgrade every installation of those"})
	}
	if head, err := goal.Projection(); err == nil {
		holds = append(holds, PlanningLimit(head, id)...)
	}
	return OncePerRecord(holds)
}

// OfFinding words a finding as it may be shared: without values of the file.
func OfFinding(finding legacy.Finding, id string) Hold {
	record := finding.TodoID
	switch {
	case record != "":
	case finding.File != "":
		record = finding.File
	case finding.Line > 0:
		record = "line " + strconv.Itoa(finding.Line)
	default:
		record = id
	}
	if finding.Key != "" {
		record += "." + finding.Key
	}
	h := Hold{Code: finding.Code, Record: record, Detail: finding.Detail, Acceptable: finding.Weight == legacy.Acceptable}
	if finding.Code == legacy.CodeSectionMissing && finding.Value != "" {
		h.Local = strconv.Quote(finding.Value) // the user's own heading
	}
	return h
}

// lastLockedByOldRelease reports whether LoopX 1.1.0 or earlier wrote last: only later lock records name a host.
func lastLockedByOldRelease(files legacy.Files) bool {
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

// Inexpressible words what package legacy refused.
func Inexpressible(err error, goal string) []Hold {
	var held *legacy.HoldError
	var render *legacy.RenderError
	var record *head.RecordError
	switch {
	case errors.As(err, &held):
		var holds []Hold
		for _, finding := range held.Holds {
			holds = append(holds, OfFinding(finding, goal))
		}
		return holds
	case errors.As(err, &render):
		return []Hold{{Code: render.Reason, Record: render.TodoID + "." + render.Field, Detail: "Markdown cannot hold it, and it would be lost"}}
	case errors.As(err, &record):
		return []Hold{{Code: record.Reason, Record: record.TodoID + "." + record.Field, Detail: "the head breaks LoopX's record contract"}}
	}
	return []Hold{{Code: legacy.CodeStateUnreadable, Record: goal, Detail: err.Error()}}
}

// ForeignHolder drops the holder record of a lock that this tool had.
func ForeignHolder(record []byte) []byte {
	var holder struct {
		Operation string `json:"operation"`
	}
	if json.Unmarshal(record, &holder) == nil && strings.HasPrefix(holder.Operation, "loopx-migrate ") {
		return nil
	}
	return record
}
