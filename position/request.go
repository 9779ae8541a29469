package position

import (
	"cmp"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Commands of the flow.
const (
	CommandFreeze   = "freeze"
	CommandImport   = "import"
	CommandCompare  = "compare"
	CommandPromote  = "promote"
	CommandAbort    = "abort"
	CommandRollback = "rollback"
	CommandCutover  = "cutover"
	CommandResume   = "resume"
)

// Commands that change something beside the line: who may run the others, and the head.
const (
	CommandGrant       = "grant"
	CommandRevoke      = "revoke"
	CommandUpgradeHead = "upgrade-head"
	CommandRebind      = "rebind"
	CommandAdopt       = "adopt"
)

// Noun is what a run of a command is called in a sentence.
func Noun(command string) string {
	nouns := map[string]string{CommandPromote: "promotion", CommandCompare: "comparison", CommandResume: "resumed command"}
	return cmp.Or(nouns[command], command)
}

// Request is what an operator asks for.
type Request struct {
	Command     string
	OperationID string
	Execute     bool
	PlanDigest  string           // with Execute
	Through     authority.Cursor // with Execute, over a live source: N of the plan
	To          Target
	// Accept are the holds that are accepted. One without a record means all of its kind that the
	// plan has, which names each of them.
	Accept []manifest.Accepted
	Parity parity.Options
	// Follow is an import that goes on with a live source until it is stopped, or for a time if For is not zero.
	Follow bool
	For    time.Duration
	// WritersStopped attests that no writer of the legacy files runs.
	WritersStopped bool
	// HandoffMode is how agents hand work over once a Goal has left its files, empty for as they do now.
	HandoffMode string
	// MaxStall is the longest write stall that a cutover or a rollback may cause; zero for a
	// rollback without a limit.
	MaxStall time.Duration
	// Wait is how long a cutover or a rollback waits for leases that cannot go with the Goal.
	Wait time.Duration
	// UpgradeJournal has a journal of format v0 come back in format v1.
	UpgradeJournal bool
	// Demand is what a promotion asks to be tried beforehand.
	Demand hold.Demand
	// Principal is whose grant is given or withdrawn.
	Principal string
	// Store is the identity of the authority that the operator of upgrade-head verified, or of
	// the store that an export reads.
	Store authority.Identity
	// Detach is an adoption that makes a copy of a runtime root one of its own, and TakeLead one that
	// takes the lead of a Goal from another root.
	Detach, TakeLead bool
	// WithoutRecord is an abort whose record is gone: it goes by what the frozen selector holds.
	WithoutRecord bool
	// Backup is the path of the file that a restore reads or an export writes. With HandOver
	// the export also retires the Goal here.
	Backup   string
	HandOver bool
	// Free names the leftovers that a prune removes.
	Free []string
	// CheckLoopX marks a next step "status" that runs LoopX on the Goal.
	CheckLoopX bool
}

// Target is where a migration goes.
type Target struct {
	Kind authority.Kind `json:"kind"`
	// Path is a store elsewhere, absolute; empty for LoopX's own place. It is never part of a
	// plan or a manifest.
	Path string `json:"-"`
	// Server is a database server's URL without a password, and Tenant the tenant there.
	Server string `json:"-"`
	Tenant string `json:"tenant_id,omitempty"`
}

// Elsewhere reports whether the target is outside the places LoopX looks at.
func (t Target) Elsewhere() bool { return t.Path != "" }

// Place names where a target is, without saying it: a path never leaves the host.
func (t Target) Place() string {
	if t.Path+t.Server == "" {
		return ""
	}
	return authority.DigestOf([]byte(t.Path + t.Server)).String()
}
