package rig

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
)

// Run previews a command and executes it, as an operator does.
func (r *Rig) Run(request request.Request) cutover.Result {
	r.Helper()
	result, err := r.TryRun(request)
	if err != nil {
		report, _ := json.MarshalIndent(result.Report, "", " ")
		r.Fatalf("%s failed: %v\n%s", request.Command, err, report)
	}
	return result
}

// TryRun previews a command under a new operation id, checks that the preview changed no file, and
// executes the request that the preview prints.
func (r *Rig) TryRun(request request.Request) (cutover.Result, error) {
	r.Helper()
	r.Ops++
	request.OperationID = fmt.Sprintf("op-%d", r.Ops)

	before := r.HashRoot()
	preview, err := r.TryDispatch(request)
	assert.Empty(r.T, before.Diff(r.HashRoot()), "the preview of %s changed files", request.Command)
	if err != nil {
		return preview, err
	}
	return r.TryDispatch(preview.Next[0].Do)
}

// TryExecute executes a command with the given operation id and plan digest, without a preview.
func (r *Rig) TryExecute(request request.Request, operation, plan string) (cutover.Result, error) {
	request.OperationID = operation
	request.PlanDigest = plan
	request.Execute = true
	return r.TryDispatch(request)
}

// TryDispatch passes a request to the function that implements its command.
func (r *Rig) TryDispatch(req request.Request) (cutover.Result, error) {
	switch req.Command {
	case request.CommandResume:
		return r.Flow.Resume(r.Context(), req)
	case request.CommandGrant, request.CommandRevoke:
		return r.Flow.ChangeGrants(r.Context(), req)
	case request.CommandUpgradeHead, request.CommandRebind:
		return r.Flow.ChangeHead(r.Context(), req)
	case request.CommandAdopt:
		return adopt.Run(r.Context(), r.Flow, req)
	default:
		return r.Flow.Run(r.Context(), req)
	}
}

// TryRunAcceptingHolds runs a command. If it is refused, it accepts the plan's holds, runs it again, and
// returns their codes.
func (r *Rig) TryRunAcceptingHolds(request request.Request) (codes []string, err error) {
	r.Helper()
	request.Accept = nil
	preview, err := r.TryRun(request)
	if err == nil || preview.Plan == nil {
		return nil, err
	}

	holds := slices.DeleteFunc(preview.Plan.Holds, func(h hold.Hold) bool { return h.Accepted })
	codes = AddAcceptances(&request, holds, "restored")
	_, err = r.TryRun(request)
	return codes, err
}

// PreviewRequest returns the request that a command's preview prints.
func (r *Rig) PreviewRequest(request request.Request, operation string) request.Request {
	r.Helper()
	request.OperationID = operation
	preview, err := r.TryDispatch(request)
	require.NoError(r.T, err, "the preview of %s failed", request.Command)
	return preview.Next[0].Do
}

// PreviewDigest returns the digest of a command's plan, even if the command would be refused.
func (r *Rig) PreviewDigest(request request.Request, operation string) string {
	r.Helper()
	request.OperationID = operation
	preview, err := r.TryDispatch(request)
	require.NotEmpty(r.T, preview.PlanDigest, "the preview of %s has no plan: %v", request.Command, err)
	return preview.PlanDigest
}

// PreviewAdoption returns the request that executes adopt with its holds accepted, and their codes
// separated by spaces. Unlike TryRun, it allows agents to write during the preview.
func (r *Rig) PreviewAdoption() (execute request.Request, holds string) {
	r.Helper()
	r.Ops++
	request := request.Request{Command: request.CommandAdopt, OperationID: fmt.Sprint("adoption-", r.Ops)}
	preview, err := r.TryDispatch(request)
	require.NotNil(r.T, preview.Plan, "the preview of adopt has no plan: %v", err)

	codes := AddAcceptances(&request, preview.Plan.Holds, "damage")
	return r.PreviewRequest(request, request.OperationID), strings.Join(codes, " ")
}

// TryExportArchive previews and executes an export of the journal.
func (r *Rig) TryExportArchive(path string) (cutover.Result, error) {
	journal := r.StoreRef(authority.KindFile)
	request := request.Request{Command: "export", OperationID: "export"}
	preview, err := r.Flow.ExportArchive(r.Context(), request, journal, path)
	if err != nil {
		return preview, err
	}
	return r.Flow.ExportArchive(r.Context(), preview.Next[0].Do, journal, path)
}

// RunThroughCompare leaves the Goal frozen, with a candidate that is ready for promotion.
func (r *Rig) RunThroughCompare(to authority.Kind) {
	r.Helper()
	r.Run(request.Request{Command: request.CommandFreeze, To: request.Target{Kind: to}})
	r.Run(request.Request{Command: request.CommandImport})
	r.Run(request.Request{Command: request.CommandCompare})
}

// MigrateToSQLite migrates the Goal with the stepwise commands.
func (r *Rig) MigrateToSQLite() {
	r.Helper()
	r.RunThroughCompare(authority.KindSQLite)
	r.Run(request.Request{Command: request.CommandPromote})
	r.RequireAuthority(authority.KindSQLite)
}

// MigrateToJournal migrates the Goal with the stepwise commands.
func (r *Rig) MigrateToJournal() {
	r.Helper()
	r.RunThroughCompare(authority.KindFile)
	r.Run(request.Request{Command: request.CommandPromote})
	r.RequireJournalSelected()
}

// RunStatus reads the status and records the newest commit as seen, as the status command does.
func (r *Rig) RunStatus() health.Status {
	r.Helper()
	status := r.PeekAtStatus()
	if newest := status.Position.Newest(); newest.Cursor != 0 {
		_ = storeops.SaveLastSeen(r.Context(), r.Flow.Goal(), newest) // there may be no migration folder
	}
	return status
}

// ReadHealth returns the health from [Rig.PeekAtStatus].
func (r *Rig) ReadHealth() health.Health {
	r.Helper()
	return r.PeekAtStatus().Health
}

// FormatNextSteps joins next steps with semicolons. Each has this form, without the parts that are empty:
//
//	[PREREQUISITE] COMMAND to KIND of KIND without record accept HOLD:RECORD -> AUTHORITY
func FormatNextSteps(steps []states.NextStep) string {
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
type commandEnd struct{ Command, After string }

// CommandEnds lists the commands that run migration steps. The first four follow one another; the last two
// run all steps.
var CommandEnds = []commandEnd{
	{Command: request.CommandFreeze, After: cutover.StepRecordLastCommit},
	{Command: request.CommandImport, After: cutover.StepCopyRemainder},
	{Command: request.CommandCompare, After: cutover.StepCompareStores},
	{Command: request.CommandPromote, After: cutover.StepVerifyAndFinish},
	{Command: request.CommandCutover, After: cutover.StepVerifyAndFinish},
	{Command: request.CommandRollback, After: cutover.StepVerifyAndFinish},
}
