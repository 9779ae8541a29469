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

// Status is the state of a Goal. Its main fields are:
//
//	Health    whether agents can work
//	State     the Goal's state in one word; Position has the details
//	Verdict   which store is the authority, and why
//	Manifest  the latest migration, or nil
//	Next      the possible next commands, best first; Idle is set if all of them are optional
//	Nothing   set if no file of the Goal was found
//
// [health.Status] documents all fields.
type Status = health.Status

// Health answers the question "can agents work on this Goal?". Its main members are:
//
//	Answer    "yes", "no", or "unknown" if something could not be examined
//	Reason    the reason code of any answer but "yes"
//	Summary   the answer and its cause, as a clause
//	Warnings  findings that need attention, but do not decide the answer
//	Err()     the error that the status command ends with
//
// [health.Health] documents all members.
type Health = health.Health

// Warning is a finding that does not decide whether agents can work. It has a Summary, and may have a Reason code and
// a Path. NoRemedy is set if the owner cannot end it.
type Warning = health.Warning

// Displayed says how the state file compares with the Goal's store. Committed is the newest commit, Shown the last one
// that the file shows, and Pending reports whether the file is behind. [statefile.Displayed] documents all members.
type Displayed = statefile.Displayed

// State is the Goal's state at one moment: a Snapshot of its manifest, an Observation of its selector and fences, and
// the Verdict on which store they make the authority. Its method Authority identifies that store.
type State = observe.State

// GrantList lists who may run commands that change the Goal: the Owner of the runtime root, and the Holders of a
// grant. Changes has every grant and revocation, oldest first.
type GrantList = grants.List
