package render

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// SQL shows the statements that a plan would run on a PostgreSQL server.
func SQL(plan pgstore.Plan) screen.Table {
	return screen.Script("SQL for "+plan.Title, plan.Text())
}

// Checkup shows the result of each check of a PostgreSQL server, with advice for those that failed.
func Checkup(found pgstore.Checkup) screen.Table {
	table := screen.Table{Head: []string{"check", "passed", "found", "what to do"}}
	for _, check := range found {
		table.Mark(!check.OK, check.Name, yesOrNo(check.OK), check.Detail, check.Fix)
	}
	return table
}

// ServerGoal describes one Goal of a PostgreSQL database in JSON output.
type ServerGoal struct {
	Tenant     string     `json:"tenant_id"`
	Goal       string     `json:"goal_id"`
	State      string     `json:"state"`
	Cursor     string     `json:"cursor"`
	LastCommit *time.Time `json:"last_commit,omitempty"`
	Bytes      int64      `json:"bytes"`
	LeadHost   string     `json:"lead_host,omitempty"` // the owner's host only: JSON output omits the runtime root's path
}

// ServerGoals lists the Goals of a PostgreSQL database, for JSON output and as a table.
func ServerGoals(rows []pgstore.GoalRow) ([]ServerGoal, screen.Table) {
	found := []ServerGoal{}
	table := screen.Table{Head: []string{"tenant", "goal", "state", "cursor", "last commit", "bytes", "owned by"}}
	for _, r := range rows {
		goal := ServerGoal{Tenant: r.Tenant, Goal: r.Goal, State: string(r.State), Cursor: r.Cursor.String(), Bytes: r.Bytes}
		goal.LeadHost, _, _ = strings.Cut(r.LeadName, ":")
		last := ""
		if r.CommittedAt != nil {
			at := r.CommittedAt.UTC()
			goal.LastCommit, last = &at, at.Format(human.TimeLayout)
		}
		table.Add(goal.Tenant, goal.Goal, goal.State, goal.Cursor, last, fmt.Sprint(goal.Bytes), r.LeadName)
		found = append(found, goal)
	}
	return found, table
}

// AuditEntry is one entry of a database's audit trail in JSON output: a command, who ran it, and its
// outcome.
type AuditEntry struct {
	At          time.Time `json:"at"`
	Goal        string    `json:"goal_id"`
	Command     string    `json:"command"`
	Outcome     string    `json:"outcome"` // a reason code, or "unfinished"
	OperationID string    `json:"operation_id"`
	Principal   string    `json:"principal"`
	User        string    `json:"database_user"`
	Host        string    `json:"host"`
	MigrationID string    `json:"migration_id,omitempty"`
}

// AuditTrail lists the audit trail of a PostgreSQL database, for JSON output and as a table.
func AuditTrail(entries []authority.Entry) ([]AuditEntry, screen.Table) {
	found := []AuditEntry{}
	table := screen.Table{Head: []string{"at", "goal", "command", "outcome", "principal", "host", "operation"}}
	for _, entry := range entries {
		d := AuditEntry{At: entry.At.UTC(), Goal: entry.Goal, Command: entry.Command,
			Outcome: cmp.Or(entry.Reason, "unfinished"), OperationID: entry.ID,
			Principal: entry.Principal, User: entry.User, Host: entry.Host, MigrationID: entry.Migration}
		table.Add(d.At.Format(human.TimeLayout), d.Goal, d.Command, d.Outcome, d.Principal, d.Host, d.OperationID)
		found = append(found, d)
	}
	return found, table
}
