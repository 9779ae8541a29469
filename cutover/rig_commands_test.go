package cutover_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// run previews and executes a command and returns what it answered.
func (r *rig) run(request cutover.Request) cutover.Result {
	r.Helper()
	result, err := r.tryRun(request)
	if err != nil {
		report, _ := json.MarshalIndent(result.Report, "", " ")
		r.Fatalf("%s: %v\n%s", request.Command, err, report)
	}
	return result
}

func (r *rig) tryRun(request cutover.Request) (cutover.Result, error) {
	r.Helper()
	r.ops++
	request.OperationID = fmt.Sprintf("op-%d", r.ops)
	run := r.flow.Run
	switch request.Command {
	case cutover.CommandResume:
		run = r.flow.Resume
	case cutover.CommandGrant, cutover.CommandRevoke:
		run = r.bindCommand(beside.ChangeGrants)
	case cutover.CommandUpgradeHead, cutover.CommandRebind:
		run = r.bindCommand(beside.ChangeHead)
	case cutover.CommandAdopt:
		run = r.bindCommand(beside.Adopt)
	}
	before := r.hashRoot()
	preview, err := run(context.Background(), request)
	if changed := before.Diff(r.hashRoot()); len(changed) != 0 {
		r.Fatalf("the preview of %s changed %v", request.Command, changed)
	}
	if err != nil {
		return preview, err
	}
	return run(context.Background(), preview.Next[0].Do)
}

// bindCommand runs a command that uses no migration steps on this Goal.
func (r *rig) bindCommand(command func(context.Context, *cutover.Flow, cutover.Request) (cutover.Result, error)) func(context.Context, cutover.Request) (cutover.Result, error) {
	return func(ctx context.Context, request cutover.Request) (cutover.Result, error) {
		return command(ctx, r.flow, request)
	}
}

// tryRunAcceptingHolds runs a command with the holds of its preview accepted, and returns their codes.
func (r *rig) tryRunAcceptingHolds(request cutover.Request) (codes []string, err error) {
	r.Helper()
	request.Accept = nil
	preview, err := r.tryRun(request)
	if err == nil || preview.Plan == nil {
		return nil, err
	}
	for _, h := range preview.Plan.Holds {
		if h.Accepted {
			continue
		}
		codes = append(codes, h.Code)
		request.Accept = append(request.Accept, manifest.Accepted{Hold: h.Code, Record: h.Record, Owner: "ops", Reason: "restored"})
	}
	_, err = r.tryRun(request)
	return codes, err
}

// previewRequest returns the request that a preview prints.
func (r *rig) previewRequest(request cutover.Request, operation string) cutover.Request {
	r.Helper()
	request.OperationID = operation
	preview, err := r.flow.Run(r.Context(), request)
	require.NoError(r.T, err)
	return preview.Next[0].Do
}

// previewDigest is the digest of a command's plan, also of one that would be refused.
func (r *rig) previewDigest(request cutover.Request, operation string) string {
	r.Helper()
	request.OperationID = operation
	run := r.flow.Run
	switch request.Command {
	case cutover.CommandGrant, cutover.CommandRevoke:
		run = r.bindCommand(beside.ChangeGrants)
	case cutover.CommandUpgradeHead, cutover.CommandRebind:
		run = r.bindCommand(beside.ChangeHead)
	}
	result, err := run(context.Background(), request)
	if result.PlanDigest == "" {
		r.Fatalf("no preview of %s: %v", request.Command, err)
	}
	return result.PlanDigest
}

// tryExecute runs a command as if it were pasted, whatever its preview said.
func (r *rig) tryExecute(request cutover.Request, operation, plan string) (cutover.Result, error) {
	r.Helper()
	request.OperationID, request.Execute, request.PlanDigest = operation, true, plan
	run := r.flow.Run
	switch request.Command {
	case cutover.CommandResume:
		run = r.flow.Resume
	case cutover.CommandGrant, cutover.CommandRevoke:
		run = r.bindCommand(beside.ChangeGrants)
	case cutover.CommandUpgradeHead, cutover.CommandRebind:
		run = r.bindCommand(beside.ChangeHead)
	}
	return run(context.Background(), request)
}

// previewAdoption previews adopt with its holds accepted. Unlike try, it lets others write meanwhile.
func (r *rig) previewAdoption() (execute cutover.Request, holds string) {
	r.Helper()
	r.ops++
	request := cutover.Request{Command: cutover.CommandAdopt, OperationID: fmt.Sprint("adoption-", r.ops)}
	preview, err := beside.Adopt(r.Context(), r.flow, request)
	if preview.Plan == nil {
		r.Fatal(err)
	}
	for _, h := range preview.Plan.Holds {
		holds += h.Code + " "
		request.Accept = append(request.Accept, manifest.Accepted{Hold: h.Code, Record: h.Record, Owner: "ops", Reason: "damage"})
	}
	preview, err = beside.Adopt(r.Context(), r.flow, request)
	require.NoError(r.T, err)
	return preview.Next[0].Do, strings.TrimSpace(holds)
}

// tryExportArchive previews and executes the export of the journal.
func (r *rig) tryExportArchive(path string) (cutover.Result, error) {
	from := r.storeRef(authority.KindFile)
	preview, err := r.flow.ExportArchive(r.Context(), cutover.Request{Command: "export", OperationID: "export"}, from, path)
	if err != nil {
		return preview, err
	}
	return r.flow.ExportArchive(r.Context(), preview.Next[0].Do, from, path)
}

func (r *rig) runThroughCompare(to authority.Kind) {
	r.run(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: to}})
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
}

func (r *rig) migrateToSQLite() {
	r.Helper()
	r.run(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}})
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.requireAuthority(authority.KindSQLite)
}

// migrateToJournal promotes the Goal from a database to a journal.
func (r *rig) migrateToJournal() {
	r.Helper()
	r.run(freezeToFile())
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.requireJournalSelected()
}

// runStatus does what the command does: it looks, and remembers the head.
func (r *rig) runStatus() cutover.Status {
	r.Helper()
	s, err := r.flow.Status(r.Context())
	require.NoError(r.T, err)
	if newest := s.Position.Newest(); newest.Cursor != 0 {
		_ = side.Remember(r.Context(), r.flow.Goal(), newest) // there may be no migration folder
	}
	return s
}

func (r *rig) readHealth() cutover.Health {
	r.Helper()
	s, err := r.flow.Status(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	return s.Health
}

// formatNextSteps formats next steps: a need in brackets, the command, what it names and accepts, and where
// it ends.
func formatNextSteps(ways []position.Way) string {
	var all []string
	for _, w := range ways {
		text := w.Do.Command
		if w.Need != "" {
			text = "[" + w.Need + "] " + text
		}
		if w.Do.To.Kind != "" {
			text += " to " + string(w.Do.To.Kind)
		}
		if w.Do.Store != "" {
			text += " of " + string(w.Do.Store[:strings.IndexByte(string(w.Do.Store), ':')])
		}
		if w.Do.WithoutRecord {
			text += " without record"
		}
		for _, a := range w.Do.Accept {
			text += " accept " + a.Hold + ":" + a.Record
		}
		if w.Ends != "" {
			text += " -> " + string(w.Ends)
		}
		all = append(all, text)
	}
	return strings.Join(all, "; ")
}

// commandEnd is a step at which a command ends, with the Goal left as it is there.
type commandEnd struct{ command, after string }

// commandEnds are the commands that run migration steps. The first four follow one another; the last two
// run all steps.
var commandEnds = []commandEnd{
	{cutover.CommandFreeze, cutover.StepBound}, {cutover.CommandImport, cutover.StepLoaded},
	{cutover.CommandCompare, cutover.StepProved}, {cutover.CommandPromote, cutover.StepSettled},
	{cutover.CommandCutover, cutover.StepSettled}, {cutover.CommandRollback, cutover.StepSettled},
}
