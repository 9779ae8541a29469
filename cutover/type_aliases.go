package cutover

import (
	"github.com/loopx-project/loopx-migrate/internal/goal/grants"
	"github.com/loopx-project/loopx-migrate/internal/goal/health"
	"github.com/loopx-project/loopx-migrate/internal/goal/observe"
	"github.com/loopx-project/loopx-migrate/internal/goal/statefile"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/position"
)

// These aliases let callers use a Flow without importing packages position and parity. Request is a
// command with its options, Target a store to migrate to, NextStep a suggested next command, and
// Position a Goal's state.
type (
	Request  = position.Request
	Target   = position.Target
	NextStep = position.NextStep
	Position = position.Position

	ParityOptions = parity.Options // the options of a comparison
	Report        = parity.Report  // the result of a comparison
)

// The names of the commands.
const (
	CommandFreeze   = position.CommandFreeze
	CommandImport   = position.CommandImport
	CommandCompare  = position.CommandCompare
	CommandPromote  = position.CommandPromote
	CommandAbort    = position.CommandAbort
	CommandRollback = position.CommandRollback
	CommandCutover  = position.CommandCutover
	CommandResume   = position.CommandResume

	CommandGrant       = position.CommandGrant
	CommandRevoke      = position.CommandRevoke
	CommandUpgradeHead = position.CommandUpgradeHead
	CommandRebind      = position.CommandRebind
	CommandAdopt       = position.CommandAdopt
)

// Status is the state of a Goal. The main fields of [health.Status]:
//
//	Health    Health              whether agents can work
//	State     string              the Goal's state in one word; Position has the details
//	Verdict   fence.Verdict       which store is the authority, and why
//	Manifest  *manifest.Manifest  the latest migration, or nil
//	Next      []NextStep          the possible next commands, best first; with Idle, all are optional
//	Nothing   bool                no file of the Goal was found
type Status = health.Status

// Health says whether agents can work on a Goal. The main fields and the method of [health.Health]:
//
//	Answer    string        "yes", "no", or "unknown" if something could not be examined
//	Reason    string        the reason code of any answer but "yes"
//	Summary   string        the answer and its cause, as a clause
//	Warnings  []Warning     what needs attention, but does not decide the answer
//	Err       func() error  the error of the status command, or nil; also set if work is about to be lost
type Health = health.Health

// Warning is a finding that does not decide whether agents can work.
//
//	Summary, Reason, Path  string  the finding and, if it has them, its code and its file
//	NoRemedy               bool    the owner cannot end it
type Warning = health.Warning

// Displayed compares the state file with the Goal's store. The main fields and the method of [statefile.Displayed]:
//
//	Committed, Shown  authority.Cursor  the newest commit, and the last one that the file shows
//	Pending           func() bool       whether the file is behind
type Displayed = statefile.Displayed

// State is the Goal's state at one moment.
//
//	Snapshot     manifest.Snapshot        its manifest
//	Observation  fence.Observation        its selector and fences
//	Verdict      fence.Verdict            which store they make the authority
//	Authority    func() manifest.Binding  that store, as a manifest records it
type State = observe.State

// GrantList lists who may run commands that change the Goal.
//
//	Owner             string                  the owner of the runtime root, who always may
//	Holders, Changes  []manifest.GrantChange  the current grants; every grant and revocation, oldest first
type GrantList = grants.List
