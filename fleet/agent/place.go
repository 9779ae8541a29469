package agent

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// turnEvery is how often the machine takes a new turn. A clone of it that was made before has an older one.
const turnEvery = 10 * time.Minute

// hostClaim is the right of this agent to speak for its host. A clone of the machine has the same password and
// copies of the Goals, and must not move them.
type hostClaim struct {
	sync.Mutex
	ledger           *ledger.Ledger
	log              *slog.Logger
	host, folder     string
	process          string // a word that no other process has
	claim            *ledger.Claim
	lastTurnAt       time.Time
	end              context.CancelCauseFunc // of the agent, when it is refused
	logIfUnreachable func(error) error       // of what the database answers, or that it does not
}

// turnRecord is what the state folder knows of the last turn.
type turnRecord struct {
	Version int    `json:"version"`
	Host    string `json:"host"`
	Turn    int64  `json:"turn"`
	Step    string `json:"step,omitempty"` // of a turn that is being taken
}

// ensureClaim makes sure that this agent speaks for its host, and no other one. It waits for another agent to end,
// and for the database. The error is that of the context, or why the agent has to end.
func (v *hostClaim) ensureClaim(ctx context.Context) error {
	v.Lock()
	defer v.Unlock()
	if v.claim != nil && !v.claim.Holds(ctx) {
		_ = v.claim.Close() // it is lost
		v.claim = nil
	}
	for told := false; ; sleep(ctx, delayShort) {
		err := v.tryClaim(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		switch refusal := hold.AsRefusal(err); {
		case err == nil:
			return v.logIfUnreachable(nil)
		case !isUnreachable(err):
			v.end(err)
			return err
		case refusal.Reason != "host_taken":
			_ = v.logIfUnreachable(err)
		case !told:
			v.log.Warn("this agent waits", "cause", refusal.Sentence)
			told = true
		}
	}
}

// tryClaim takes the right, and a turn where the last one is old.
func (v *hostClaim) tryClaim(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, delayMedium)
	defer cancel()
	if v.claim == nil {
		if v.claim, err = v.ledger.Claim(ctx, v.host, v.process); err != nil {
			return err
		}
		v.lastTurnAt = time.Time{}
	}
	if time.Since(v.lastTurnAt) < turnEvery {
		return nil
	}
	err = v.advanceTurn(ctx)
	if err == nil && v.lastTurnAt.IsZero() {
		err = v.ledger.Retake(ctx, v.host)
	}
	if err != nil && !v.lastTurnAt.IsZero() && hold.AsRefusal(err).Reason == "state_folder" {
		return nil // its disk is full: the right lasts, and the next look tries again
	}
	if err != nil {
		_ = v.claim.Close() // another agent may be the right one
		v.claim = nil
		return err
	}
	v.lastTurnAt = time.Now()
	return nil
}

// advanceTurn takes the next turn. Its step is on disk before the database has it, so that an agent that died in
// between is told from a clone.
func (v *hostClaim) advanceTurn(ctx context.Context) error {
	digest, err := machineDigest(v.folder, system.Host())
	if err != nil {
		return err
	}
	path, now := filepath.Join(v.folder, "turn.json"), turnRecord{}
	if err := readState(path, &now); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return stateFolderError(err)
	}
	if now.Host != "" && now.Host != v.host {
		return hold.Refuse(hold.KindRefused, "state_folder", "this state folder belongs to the agent of %s, and this is the one of %s: give it a --state-dir of its own", now.Host, v.host)
	}
	if now.Step == "" {
		now.Step = randomID()
	}
	if err := now.save(path); err != nil {
		return err
	}
	next, err := v.claim.Speak(ctx, digest, now.Turn, now.Step)
	if err != nil && hold.AsRefusal(err).Reason == "host_copied" && system.FormerHost() != system.Host() { // a Mac that an earlier release enrolled
		if digest, err = machineDigest(v.folder, system.FormerHost()); err == nil {
			next, err = v.claim.Speak(ctx, digest, now.Turn, now.Step)
		}
	}
	if err != nil {
		return err
	}
	return turnRecord{Host: v.host, Turn: next}.save(path)
}

func (p turnRecord) save(path string) error {
	p.Version = stateVersion
	return stateFolderError(writeState(path, p))
}

// stateFolderError ends an agent: without its state folder it cannot tell what it began.
func stateFolderError(err error) error {
	if _, named := errors.AsType[*hold.Refusal](err); err == nil || named {
		return err
	}
	return &hold.Refusal{Kind: hold.KindOther, Reason: "state_folder", Sentence: "the state folder cannot be used", Err: err}
}

// machineDigest is a digest of what tells this state folder from a copy of it: a file that is never written
// again, by its inode and birth, and the name of the machine.
func machineDigest(folder, name string) (string, error) {
	marker := filepath.Join(folder, "place")
	err := atomicfile.Create(marker, 0o600, nil)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return "", stateFolderError(err)
	}
	inode, born, err := system.Born(marker)
	if err != nil {
		return "", stateFolderError(err)
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "loopx-fleet machine\n%d\n%d\n%s", inode, born, name))
	return hex.EncodeToString(sum[:]), nil
}

// randomID is one that no other process has, and no other step.
func randomID() string { return rand.Text() }

// close gives the right up.
func (v *hostClaim) close() {
	v.Lock()
	defer v.Unlock()
	if v.claim != nil {
		_ = v.claim.Close() // the server notices
	}
}
