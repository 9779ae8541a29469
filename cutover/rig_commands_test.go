package cutover_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// run previews a command and executes it, as an operator does.
func (r *rig) run(request cutover.Request) cutover.Result {
	r.Helper()
	result, err := r.tryRun(request)
	if err != nil {
		report, _ := json.MarshalIndent(result.Report, "", " ")
		r.Fatalf("%s failed: %v\n%s", request.Command, err, report)
	}
	return result
}

// tryRun previews a command under a new operation id, checks that the preview changed no file, and
// executes the request that the preview prints.
func (r *rig) tryRun(request cutover.Request) (cutover.Result, error) {
	r.Helper()
	r.ops++
	request.OperationID = fmt.Sprintf("op-%d", r.ops)

	before := r.hashRoot()
	preview, err := r.tryDispatch(request)
	assert.Empty(r.T, before.Diff(r.hashRoot()), "the preview of %s changed files", request.Command)
	if err != nil {
		return preview, err
	}
	return r.tryDispatch(preview.Next[0].Do)
}

// tryExecute executes a command with the given operation id and plan digest, without a preview.
func (r *rig) tryExecute(request cutover.Request, operation, plan string) (cutover.Result, error) {
	request.OperationID = operation
	request.PlanDigest = plan
	request.Execute = true
	return r.tryDispatch(request)
}

// tryDispatch passes a request to the function that implements its command.
func (r *rig) tryDispatch(request cutover.Request) (cutover.Result, error) {
	switch request.Command {
	case cutover.CommandResume:
		return r.flow.Resume(r.Context(), request)
	case cutover.CommandGrant, cutover.CommandRevoke:
		return beside.ChangeGrants(r.Context(), r.flow, request)
	case cutover.CommandUpgradeHead, cutover.CommandRebind:
		return beside.ChangeHead(r.Context(), r.flow, request)
	case cutover.CommandAdopt:
		return beside.Adopt(r.Context(), r.flow, request)
	default:
		return r.flow.Run(r.Context(), request)
	}
}

// tryRunAcceptingHolds runs a command. If it is refused, it accepts the plan's holds, runs it again, and
// returns their codes.
func (r *rig) tryRunAcceptingHolds(request cutover.Request) (codes []string, err error) {
	r.Helper()
	request.Accept = nil
	preview, err := r.tryRun(request)
	if err == nil || preview.Plan == nil {
		return nil, err
	}

	holds := slices.DeleteFunc(preview.Plan.Holds, func(h hold.Hold) bool { return h.Accepted })
	codes = addAcceptances(&request, holds, "restored")
	_, err = r.tryRun(request)
	return codes, err
}

// previewRequest returns the request that a command's preview prints.
func (r *rig) previewRequest(request cutover.Request, operation string) cutover.Request {
	r.Helper()
	request.OperationID = operation
	preview, err := r.tryDispatch(request)
	require.NoError(r.T, err, "the preview of %s failed", request.Command)
	return preview.Next[0].Do
}

// previewDigest returns the digest of a command's plan, even if the command would be refused.
func (r *rig) previewDigest(request cutover.Request, operation string) string {
	r.Helper()
	request.OperationID = operation
	preview, err := r.tryDispatch(request)
	require.NotEmpty(r.T, preview.PlanDigest, "the preview of %s has no plan: %v", request.Command, err)
	return preview.PlanDigest
}

// previewAdoption returns the request that executes adopt with its holds accepted, and their codes
// separated by spaces. Unlike tryRun, it allows agents to write during the preview.
func (r *rig) previewAdoption() (execute cutover.Request, holds string) {
	r.Helper()
	r.ops++
	request := cutover.Request{Command: cutover.CommandAdopt, OperationID: fmt.Sprint("adoption-", r.ops)}
	preview, err := r.tryDispatch(request)
	require.NotNil(r.T, preview.Plan, "the preview of adopt has no plan: %v", err)

	codes := addAcceptances(&request, preview.Plan.Holds, "damage")
	return r.previewRequest(request, request.OperationID), strings.Join(codes, " ")
}

// tryExportArchive previews and executes an export of the journal.
func (r *rig) tryExportArchive(path string) (cutover.Result, error) {
	journal := r.storeRef(authority.KindFile)
	request := cutover.Request{Command: "export", OperationID: "export"}
	preview, err := r.flow.ExportArchive(r.Context(), request, journal, path)
	if err != nil {
		return preview, err
	}
	return r.flow.ExportArchive(r.Context(), preview.Next[0].Do, journal, path)
}

// runThroughCompare leaves the Goal frozen, with a candidate that is ready for promotion.
func (r *rig) runThroughCompare(to authority.Kind) {
	r.Helper()
	r.run(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: to}})
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
}

func (r *rig) migrateToSQLite() {
	r.Helper()
	r.runThroughCompare(authority.KindSQLite)
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.requireAuthority(authority.KindSQLite)
}

func (r *rig) migrateToJournal() {
	r.Helper()
	r.runThroughCompare(authority.KindFile)
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.requireJournalSelected()
}

// runStatus reads the status and records the newest commit as seen, as the status command does.
func (r *rig) runStatus() cutover.Status {
	r.Helper()
	status := r.peekAtStatus()
	if newest := status.Position.Newest(); newest.Cursor != 0 {
		_ = side.Remember(r.Context(), r.flow.Goal(), newest) // there may be no migration folder
	}
	return status
}

func (r *rig) readHealth() cutover.Health {
	r.Helper()
	return r.peekAtStatus().Health
}

// formatNextSteps joins next steps with semicolons. Each has this form, without the parts that are empty:
//
//	[PREREQUISITE] COMMAND to KIND of KIND without record accept HOLD:RECORD -> AUTHORITY
func formatNextSteps(steps []position.Way) string {
	var texts []string
	for _, step := range steps {
		text := step.Do.Command
		if step.Need != "" {
			text = "[" + step.Need + "] " + text
		}
		if step.Do.To.Kind != "" {
			text += " to " + string(step.Do.To.Kind)
		}
		if step.Do.Store != "" {
			kind, _, _ := strings.Cut(string(step.Do.Store), ":")
			text += " of " + kind
		}
		if step.Do.WithoutRecord {
			text += " without record"
		}
		for _, accepted := range step.Do.Accept {
			text += " accept " + accepted.Hold + ":" + accepted.Record
		}
		if step.Ends != "" {
			text += " -> " + string(step.Ends)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, "; ")
}

// commandEnd names the last step that a command runs.
type commandEnd struct{ command, after string }

// commandEnds lists the commands that run migration steps. The first four follow one another; the last two
// run all steps.
var commandEnds = []commandEnd{
	{command: cutover.CommandFreeze, after: cutover.StepBound},
	{command: cutover.CommandImport, after: cutover.StepLoaded},
	{command: cutover.CommandCompare, after: cutover.StepProved},
	{command: cutover.CommandPromote, after: cutover.StepSettled},
	{command: cutover.CommandCutover, after: cutover.StepSettled},
	{command: cutover.CommandRollback, after: cutover.StepSettled},
}
