package cutover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// autoMode is the value of --handoff-mode that lets loopx-migrate choose between soft_claim and hard_lease
// (see hold.SuggestMode). A Goal that already has one of these modes keeps it.
const autoMode = "auto"

// Validate refuses a request that is invalid whatever the Goal's state is. It reads no file. [Flow.Run],
// [Flow.Resume] and [Flow.Once] call it before they change anything.
func (f *Flow) Validate(r request.Request) error {
	switch {
	case min(r.MaxStall, r.Wait, r.For, r.Demand.MaxAge) < 0:
		return failure.Refuse(failure.KindUsage, "flag_value", "a time limit must not be negative")
	case r.HandoffMode != "" && r.HandoffMode != autoMode && !hold.TakesMode(r.HandoffMode):
		return failure.Refuse(failure.KindUsage, "flag_value",
			"--handoff-mode is %q and must be soft_claim, hard_lease or auto", r.HandoffMode)
	case r.Detach && r.TakeLead:
		return failure.Refuse(failure.KindUsage, "flags_exclude", "--detach and --take-the-lead exclude each other")
	case r.Follow && r.Command != request.CommandImport, r.For != 0 && !r.Follow:
		return failure.Refuse(failure.KindUsage, "flag_without_effect", "--for needs --follow, which applies to import only")
	}
	if err := cmp.Or(checkTarget(r), checkOperationID(r.OperationID)); err != nil {
		return err
	}
	return f.checkLabelsHaveNoPrivateText(r.Accept)
}

var operationIDPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[A-Za-z0-9._:-]{0,128}$`) })

// checkOperationID refuses an operation id that would be unsafe in file names and messages.
func checkOperationID(id string) error {
	if operationIDPattern().MatchString(id) {
		return nil
	}
	return failure.Refuse(failure.KindUsage, "operation_id_invalid",
		"an operation id is 1 to 128 letters, digits, dots, colons, dashes and underscores")
}

// checkLabelsHaveNoPrivateText refuses a value of --actor, --owner or --reason that contains private text,
// such as a path. These values are stored in the manifest, where such text would make every later evidence
// report of the migration fail.
func (f *Flow) checkLabelsHaveNoPrivateText(accepted []manifest.Accepted) error {
	if f.Actor == "" && len(accepted) == 0 {
		return nil
	}
	labels := []string{f.Actor}
	for _, a := range accepted {
		labels = append(labels, a.Owner, a.Reason)
	}
	text, err := json.Marshal(labels)
	if err != nil {
		return err
	}
	err = evidence.Private{}.Scan("acceptance.json", text)
	if private, is := errors.AsType[*evidence.PrivateError](err); is {
		return failure.Refuse(failure.KindUsage, "label_private",
			"--reason, --owner or --actor contains %s, which must not be stored in the manifest and in evidence", private.What).
			WithRemedy("reword it without that, for example with only the number of a ticket")
	}
	return err
}

// validateAndSetDefaults checks the Flow and the request, and fills in the Flow's optional fields.
func (f *Flow) validateAndSetDefaults(r request.Request) error {
	if f.Folder == nil || f.Stores == nil {
		return failure.Refuse(failure.KindUsage, "usage", "a Flow needs Place, Folder and Stores; migrate.Open sets them")
	}
	if r.Execute && r.For != 0 {
		return failure.Refuse(failure.KindUsage, "flag_without_effect",
			"a Flow imports once and cannot follow for a time; use migrate.Goal or follow.Import")
	}
	if f.Probes == nil {
		f.Probes = func(arm authority.Kind) fence.Prober { return simulatedWriter{f, arm} }
	}
	return cmp.Or(f.Validate(r), f.checkNoOpenRestoreOrHandOver(r))
}

// simulatedWriter tests a fence from inside this process.
type simulatedWriter struct {
	f   *Flow
	arm authority.Kind
}

// Probe attempts a write as LoopX would.
func (s simulatedWriter) Probe(ctx context.Context) (manifest.Probe, error) {
	probe := manifest.Probe{By: "model", Arm: string(s.arm), At: s.f.Now()}
	w := testwriter.Writer{Place: s.f.Place, Stores: s.f.Stores, LockWait: s.f.LockWait}
	_, err := w.Write(ctx, "probe-"+strconv.FormatInt(probe.At.UnixMilli(), 10))
	if err == nil {
		return probe, nil
	}
	refusal := failure.AsRefusal(err)
	if refusal.Kind != failure.KindRefused {
		return probe, &fence.ProbeError{By: probe.By, Detail: refusal.Reason, Err: err}
	}
	probe.Refused = true
	probe.Answer = refusal.Reason
	return probe, nil
}

// checkOwnedAndConsistent refuses a command unless this runtime root owns the Goal and the manifest
// and the stores agree on its history.
func (f *Flow) checkOwnedAndConsistent(ctx context.Context, r request.Request) (now preflight.Observation, err error) {
	if err := storeops.CheckOwner(ctx, f.Goal(), movingCommands[r.Command]); err != nil {
		return now, err
	}
	if now.Record, now.Facts, err = f.env().Observe(ctx); err != nil {
		return now, err
	}
	return now, states.Locate(now.Record, now.Facts).Refusal(r)
}

// checkNoOpenRestoreOrHandOver refuses a command that could unfence or move a store while a restore
// or a hand-over is open.
func (f *Flow) checkNoOpenRestoreOrHandOver(r request.Request) error {
	allowed := []string{"restore", "export", request.CommandResume, request.CommandAbort, request.CommandGrant, request.CommandRevoke}
	if !r.WithoutRecord && slices.Contains(allowed, r.Command) {
		return nil
	}
	open, err := transferlog.Open(f.Folder)
	if open == nil {
		return err
	}
	isPlainAdopt := r.Command == request.CommandAdopt && r.To.Kind == "" && !r.Detach && !r.TakeLead
	if isPlainAdopt && open.State == transferlog.HandedOver {
		return nil // adopt may close a server that was given up, and refuses anything else itself
	}
	return open.Refusal()
}

// refuseIfStillRunning refuses a preview if the manifest's unfinished command was not interrupted, but is running.
func (f *Flow) refuseIfStillRunning() error {
	running := f.env().FindRunningCommand()
	if !observe.RunsMigrationSteps(running) {
		return nil
	}
	return failure.Refuse(failure.KindUnreachable, "lock_timeout", "the command %s is running on this Goal, as process %d",
		running, lockfile.Running(f.Folder.OperatorLock()).PID)
}
