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

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// turnEvery is how often the agent increments its turn, a counter kept in both the state folder and the database.
// A clone of the machine that was made earlier has an older turn, and is refused.
const turnEvery = 10 * time.Minute

// hostClaim is this agent's exclusive right to act for its host. It keeps out a clone of the machine, which has
// the same password and copies of the Goals, and must not move them.
type hostClaim struct {
	sync.Mutex
	ledger           *ledger.Ledger
	log              *slog.Logger
	host, folder     string
	process          string // a random id of this process
	claim            *ledger.Claim
	lastTurnAt       time.Time
	end              context.CancelCauseFunc // stops the agent when it is refused
	logIfUnreachable func(error) error       // logs the error if the database is unreachable
}

// turnRecord is the state folder's record of the last turn.
type turnRecord struct {
	Version int    `json:"version"`
	Host    string `json:"host"`
	Turn    int64  `json:"turn"`
	Step    string `json:"step,omitempty"` // random id of an increment that is in progress
}

// ensureClaim makes sure that this agent, and no other, acts for its host. It waits for another agent to end, and
// for the database. It returns the context's error, or the reason why the agent must stop.
func (v *hostClaim) ensureClaim(ctx context.Context) error {
	v.Lock()
	defer v.Unlock()
	if v.claim != nil && !v.claim.Holds(ctx) {
		_ = v.claim.Close() // the connection is already lost
		v.claim = nil
	}
	for told := false; ; sleep(ctx, delayShort) {
		err := v.tryClaim(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		switch refusal := failure.AsRefusal(err); {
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

// tryClaim acquires the claim if necessary, and increments the turn if that is due.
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
	err = v.incrementTurnCounter(ctx)
	if err == nil && v.lastTurnAt.IsZero() {
		err = v.ledger.Retake(ctx, v.host)
	}
	if err != nil && !v.lastTurnAt.IsZero() && failure.AsRefusal(err).Reason == "state_folder" {
		return nil // the disk may be full; the claim still holds, and the next call tries again
	}
	if err != nil {
		_ = v.claim.Close() // another agent may be the right one
		v.claim = nil
		return err
	}
	v.lastTurnAt = time.Now()
	return nil
}

// incrementTurnCounter increments the turn. It saves the increment's id before sending it to the database, so that an agent
// that dies in between is not mistaken for a clone.
func (v *hostClaim) incrementTurnCounter(ctx context.Context) error {
	digest, err := machineDigest(v.folder, system.Host())
	if err != nil {
		return err
	}
	path, now := filepath.Join(v.folder, "turn.json"), turnRecord{}
	if err := readState(path, &now); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return stateFolderError(err)
	}
	if now.Host != "" && now.Host != v.host {
		return failure.Refuse(failure.KindRefused, "state_folder", "this state folder belongs to the agent of %s, and this is the one of %s: give it a --state-dir of its own", now.Host, v.host)
	}
	if now.Step == "" {
		now.Step = randomID()
	}
	if err := now.save(path); err != nil {
		return err
	}
	next, err := v.claim.Speak(ctx, digest, now.Turn, now.Step)
	if err != nil && failure.AsRefusal(err).Reason == "host_copied" && system.FormerHost() != system.Host() { // a Mac that an earlier release enrolled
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

// stateFolderError wraps an error of the state folder. It stops the agent, which cannot tell what it began without
// that folder.
func stateFolderError(err error) error {
	if _, named := errors.AsType[*failure.Refusal](err); err == nil || named {
		return err
	}
	return &failure.Refusal{Kind: failure.KindOther, Reason: "state_folder", Sentence: "the state folder cannot be used", Err: err}
}

// machineDigest returns a digest that distinguishes this state folder from a copy of it. It covers the machine's
// name, and the inode and birth time of a marker file that is never rewritten.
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

// randomID returns a unique id for a process, an operation or a turn's increment.
func randomID() string { return rand.Text() }

// close releases the claim.
func (v *hostClaim) close() {
	v.Lock()
	defer v.Unlock()
	if v.claim != nil {
		_ = v.claim.Close() // the server releases the lock when the connection ends
	}
}
