package cutover

import (
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/position"
)

// These aliases let callers use a Flow without importing packages position and parity. Request is a
// command with its options, Target a store to migrate to, Way a suggested next command, and
// Position a Goal's state.
type (
	Request  = position.Request
	Target   = position.Target
	Way      = position.Way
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
