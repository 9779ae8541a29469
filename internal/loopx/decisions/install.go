package decisions

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

const (
	// RecordName is the file in Host.Dir that stores the followRecord.
	RecordName = "followed.json"
	// copiesName is the folder in Host.Dir for local changes that the owner's decisions replaced.
	copiesName = "replaced"

	lockWait = 2 * time.Second
	// undoneShownFor is how long status names a local change that was undone.
	undoneShownFor = 24 * time.Hour
)

var recordFormat = versioned.Format{Schema: "loopx_migrate_service_followed_v1"}

// ErrSuperseded says that another process installed other decisions while these were being fetched.
var ErrSuperseded = errors.New("the owner's decisions changed meanwhile")

// Host gives access to the local files of one Goal on a joined host.
type Host struct {
	Place    authority.Place
	Registry string // the path of the project's registry
	Dir      string // for this package's files
	Stamp    string // a file whose modification time gives InstalledAt
	// OnUndo, if not nil, is called when a local change is undone, with the message that TakeNotices will return.
	OnUndo func(line string)
}

// Update is the service's answer to a host that had the decisions with the digest Known.
type Update struct {
	Known, Digest string
	// Set is nil if the digests are equal.
	Set *Set
	// InitialProse is sent only to a joining host. It is the result of InitialProse on the serving host.
	InitialProse string
	// ServingHost is the serving host's name, for display.
	ServingHost string
	// Refused has the service's reason for each new agent (see NewAgents) that it refused. Other new agents stay
	// registered on this host.
	Refused map[string]string
}

// followRecord is what a joined host has received from its service and installed.
type followRecord struct {
	Schema string `json:"schema_version"`
	GoalID string `json:"goal_id"`
	Digest string `json:"decisions_sha256"` // as the service gave it
	Set    Set    `json:"decisions"`
	// Installed has each local part's digest from when it last matched the owner's. A part with a different digest
	// was changed on this host.
	Installed map[string]string `json:"installed"`
	// OwnerStops are the digests of the latest stops that came from the owner. Any other stop is this host's own.
	OwnerStops []string                `json:"owner_stops,omitempty"`
	Undone     map[string]undoneChange `json:"undone,omitempty"`   // by part
	Failures   map[string]string       `json:"failures,omitempty"` // by part, of the last installation
}

// undoneChange is a local change that the owner's decision replaced.
type undoneChange struct {
	What string    `json:"what"`
	Copy string    `json:"copy,omitempty"` // relative to the runtime root
	At   time.Time `json:"at"`
}

func (h Host) recordPath() string { return filepath.Join(h.Dir, RecordName) }

// loadRecord reads the followRecord, and treats a damaged one as missing. Every stop then counts as this host's own,
// and every replaced text is backed up.
func (h Host) loadRecord() (followRecord, error) {
	var r followRecord
	err := recordFormat.Read(h.recordPath(), &r)
	if _, damaged := errors.AsType[*versioned.TamperedError](err); damaged || errors.Is(err, fs.ErrNotExist) {
		r, err = followRecord{}, nil
	}
	r.Schema, r.GoalID = recordFormat.Schema, h.Place.GoalID()
	if sentencesWithheldByMistake(r) {
		r.Digest += " without sentences" // so that the service sends the decisions again
	}
	r.Installed, r.Undone = nonNilMap(r.Installed), nonNilMap(r.Undone)
	return r, err
}

var sentenceKeyPattern = regexp.MustCompile(`^(guards\[\d+\]|objective( in the state file)?)$`)

// sentencesWithheldByMistake reports whether release 0.5.0 wrote the followRecord, and withheld an objective or a
// guard because it mistook that sentence for a path.
func sentencesWithheldByMistake(r followRecord) bool {
	return slices.ContainsFunc(r.Set.Withheld, func(w Withheld) bool { return sentenceKeyPattern.MatchString(w.Name) }) && r.Set.Digest() != r.Digest
}

func nonNilMap[V any](m map[string]V) map[string]V {
	if m == nil {
		return map[string]V{}
	}
	return m
}

// Known returns the digest of the decisions that this host has received last, or "".
func (h Host) Known() string {
	r, _ := h.loadRecord() // Install reports the error
	return r.Digest
}

// syncRound is one comparison of this host's files with the owner's decisions. It also updates the files if write is set.
type syncRound struct {
	Host
	followRecord
	registration fence.Registration
	update       Update
	initialProse string
	write        bool
	// formerPolicy is the owner's policy before this update. It is nil until one has been installed.
	formerPolicy registry.Object

	storedDigest   string   // the digest of the record on disk
	differingParts []string // the parts that differed from the owner's
	ownStop        bool
	// unregistered are the agents of this host that the service has neither added nor refused.
	unregistered []string
	// failedBefore has the errors of the previous installation, by part.
	failedBefore map[string]string
}

// ReadRegistration reads the Goal's registry entry. It refuses a registry that git has removed, or reverted to
// another host's version: a write to that version would make the next git pull fail, and its agents are not this
// host's.
func (h Host) ReadRegistration() (fence.Registration, error) {
	const remedy = "; run loopx-migrate join in the project"
	registration, err := fence.ReadRegistry(h.Registry, h.Place.GoalID())
	switch {
	case err != nil && !pathname.Exists(h.Registry):
		err = errors.New("the project's registry is missing" + remedy)
	case err == nil && registration.RuntimeRoot != "" && !pathname.Same(registration.RuntimeRoot, h.Place.Root()):
		err = errors.New("the project's registry names another runtime root, as after a git checkout" + remedy)
	}
	return registration, err
}

func (h Host) newSyncRound(u Update, write bool) (*syncRound, error) {
	registration, err := h.ReadRegistration()
	if err != nil {
		return nil, err
	}
	r := &syncRound{Host: h, registration: registration, update: u, write: write}
	if r.followRecord, err = h.loadRecord(); err != nil {
		return nil, err
	}
	r.storedDigest, r.failedBefore, r.Failures = digestOf(r.followRecord), r.Failures, map[string]string{}
	if r.Digest == "" {
		r.initialProse = u.InitialProse
	}
	if r.Installed[partPolicy] != "" {
		r.formerPolicy, _ = registry.ParseObject([]byte(r.Set.Policy)) // nil if the policy was withheld
	}
	switch {
	case r.Digest == u.Digest:
	case r.Digest != u.Known || u.Set == nil:
		return nil, ErrSuperseded
	default:
		r.Digest, r.Set = u.Digest, u.Set.withoutHostOnlyData()
	}
	return r, nil
}

// syncParts processes all parts, even after one has failed. The policy comes first, because it contains the stop.
func (r *syncRound) syncParts(ctx context.Context) {
	for _, part := range []struct {
		name   string
		follow func(context.Context) (differs bool, err error)
	}{{partPolicy, r.syncPolicy}, {partGate, r.syncOperatorGate}, {partCadence, r.syncCadence}, {partProse, r.syncProse}} {
		differs, err := part.follow(ctx)
		if differs {
			r.differingParts = append(r.differingParts, part.name)
		}
		if err != nil {
			r.Failures[part.name] = Explain(err)
		}
	}
}

// Explain returns an error as a message for users, without its reason code.
func Explain(err error) string {
	if refusal, is := errors.AsType[*failure.Refusal](err); is {
		return refusal.Sentence
	}
	return failure.FirstLine(err)
}

func (r *syncRound) saveRecord() error {
	digest := digestOf(r.followRecord)
	if !r.write || digest == r.storedDigest {
		return nil
	}
	if err := recordFormat.Write(r.recordPath(), r.followRecord); err != nil {
		return err
	}
	r.storedDigest = digest
	return nil
}

// backUpIfChanged stores a copy of a local part that is about to be replaced, if it was changed since its installation.
func (r *syncRound) backUpIfChanged(part, digest, what, extension string, content []byte) error {
	if r.Installed[part] == digest {
		return nil
	}
	path := filepath.Join(r.Dir, copiesName, part+"-"+authority.DigestOf(content).String()[:16]+extension)
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := atomicfile.Replace(path, 0o600, content); err != nil {
		return err
	}
	r.reportOverwrittenChange(part, what, path)
	return nil
}

// Install makes this host's files agree with the owner's decisions, and so undoes local changes.
// If they agree already, it neither writes nor locks. Several processes may call it at once.
func (h Host) Install(ctx context.Context, u Update) (err error) {
	r, err := h.newSyncRound(u, false)
	if err != nil {
		return err
	}
	r.syncParts(ctx)
	if len(r.differingParts) == 0 && digestOf(r.followRecord) == r.storedDigest {
		return r.combinedError()
	}
	lock, err := lockfile.AcquireKernel(ctx, h.recordPath(), 2*lockWait, "loopx-migrate follow")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	turnDiffers := r.partsNeededForTurnDiffer()
	if r, err = h.newSyncRound(u, true); err != nil {
		return err
	}
	if turnDiffers {
		end, unstamped := h.markInstallInProgress() // a stop is installed even if this fails
		defer func() { err = errors.Join(err, unstamped, end()) }()
	}
	r.syncParts(context.WithoutCancel(ctx)) // each wait is short, and an interruption would be recorded as a failure
	return errors.Join(r.combinedError(), r.saveRecord())
}

func (r *syncRound) combinedError() error {
	var failures []string
	for _, part := range slices.Sorted(maps.Keys(r.Failures)) {
		failures = append(failures, fmt.Sprintf("the %s: %s", part, r.Failures[part]))
	}
	if failures == nil {
		return nil
	}
	return errors.New(strings.Join(failures, "; "))
}
