package cutover

import (
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/position"
)

// What is asked for and where it leads is package position's to say; here it is done.
type (
	Request  = position.Request
	Target   = position.Target
	Way      = position.Way
	Position = position.Position

	ParityOptions = parity.Options // what an operator asks of a comparison
	Report        = parity.Report  // what it found
)

// The commands.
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
