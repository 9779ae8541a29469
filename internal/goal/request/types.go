package request

import (
	"cmp"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Commands that run or undo the steps of a migration.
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

// Commands that change a Goal outside the steps of a migration: its grants, its head, or its store
// and owner.
const (
	CommandGrant       = "grant"
	CommandRevoke      = "revoke"
	CommandUpgradeHead = "upgrade-head"
	CommandRebind      = "rebind"
	CommandAdopt       = "adopt"
)

// Noun returns the noun for a run of the command, such as "promotion" for promote, for use in
// messages.
func Noun(command string) string {
	nouns := map[string]string{CommandPromote: "promotion", CommandCompare: "comparison", CommandResume: "resumed command"}
	return cmp.Or(nouns[command], command)
}

// Request is a command with its arguments.
type Request struct {
	Command     string
	OperationID string
	Execute     bool
	PlanDigest  string           // with Execute: the digest of the previewed plan
	Through     authority.Cursor // with Execute and a live source: the last cursor that the plan covers
	To          Target
	// Accept lists the holds that the operator accepts. An entry with an empty Record accepts every
	// hold with that code in the plan; the plan lists them individually.
	Accept []manifest.Accepted
	Parity parity.Options
	// Follow makes an import keep copying new commits from the live source until it is stopped, or
	// for the duration For if that is not zero.
	Follow bool
	For    time.Duration
	// WritersStopped is the operator's statement that no program is writing the Markdown files.
	WritersStopped bool
	// HandoffMode is how agents hand work over after the Goal has left its Markdown files. Empty
	// keeps the current mode.
	HandoffMode string
	// MaxStall is the longest downtime that a cutover or a rollback may cause. With zero, a cutover
	// uses the default of its preview, and a rollback has no limit as long as it makes progress.
	MaxStall time.Duration
	// Wait is how long a cutover or a rollback waits for the end of leases that cannot move with
	// the Goal.
	Wait time.Duration
	// UpgradeJournal makes a rollback restore a journal of format v0 in format v1.
	UpgradeJournal bool
	// Demand names the evidence, such as a rehearsal, that must exist before a promotion.
	Demand hold.Prerequisites
	// Principal is the user to whom grant gives, or from whom revoke takes, the permission to run
	// commands.
	Principal string
	// Store is a store identity. For upgrade-head it names the authority that the operator has
	// verified. For export it names the store to read.
	Store authority.Identity
	// Detach makes adopt turn a copied runtime root into an independent one. TakeLead makes adopt
	// take ownership of the Goal from another runtime root.
	Detach, TakeLead bool
	// WithoutRecord makes abort work without the manifest, from the information in the frozen
	// selector.
	WithoutRecord bool
	// Backup is the path of the file that a restore reads or an export writes. With HandOver, the
	// export also retires the Goal on this machine.
	Backup   string
	HandOver bool
	// Take chooses which version a restore keeps of a part that exists both in the backup and on this
	// host. Each value is "backup", "host" or the id of an earlier restore. A value applies to all
	// such parts, or to a single part if it is followed by ":PART".
	Take []string
	// Free names the leftovers, such as retired and quarantined stores, that prune removes.
	Free []string
	// CheckLoopX adds --check-loopx to a suggested status command, which then runs LoopX on the
	// Goal.
	CheckLoopX bool
}

// Target names the store to which a Goal is migrated.
type Target struct {
	Kind authority.Kind `json:"kind"`
	// Path is the absolute path of a store at a custom location, or empty for the default location.
	// It is never written to a plan or a manifest.
	Path string `json:"-"`
	// Server is the URL of a database server, without a password. Tenant is the tenant on that
	// server.
	Server string `json:"-"`
	Tenant string `json:"tenant_id,omitempty"`
}

// Elsewhere reports whether the target is at a custom location, where LoopX does not look.
func (t Target) Elsewhere() bool { return t.Path != "" }

// LocationDigest returns a digest of the target's path or server URL, or "" for the default location. The
// digest identifies the location without revealing it, because paths must not leave the host.
func (t Target) LocationDigest() string {
	if t.Path+t.Server == "" {
		return ""
	}
	return authority.DigestOf([]byte(t.Path + t.Server)).String()
}
