package fence

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// maxReaderWait limits how long readers of the selector are blocked. It is below LoopX's shortest request
// timeout of 10 s, after which LoopX could not tell an agent whether its request had an effect.
var maxReaderWait = 8 * time.Second

// FrozenBy returns the frozen selector that a migration publishes. Once the promotion has finished, that is
// the frozen selector of its rollback.
func FrozenBy(m *manifest.Manifest) (Frozen, error) {
	if m == nil {
		return Frozen{}, errors.New("a frozen selector needs a manifest")
	}
	f := Frozen{
		SchemaVersion: FrozenSchema,
		GoalID:        m.GoalID,
		MigrationID:   m.MigrationID,
		FenceID:       fenceid.Of(m.MigrationID),
		Original:      m.Selector,
		From:          m.Source.Kind,
	}
	if !manifest.IsPromotionFinished(m) {
		return f, nil
	}
	text, err := SelectionText(Selection{
		Provider:      m.Target.Kind,
		GoalID:        m.GoalID,
		StoreIdentity: m.Target.Identity,
		TenantID:      m.Target.Tenant,
	})
	f.FenceID = fenceid.OfRollback(m.MigrationID)
	f.Original = manifest.Selector{Present: true, Text: string(text)}
	if m.Export != nil {
		f.Original = m.Export.Selector
	}
	f.From = m.Target.Kind
	return f, err
}

func frozenSelectorText(m *manifest.Manifest) ([]byte, error) {
	f, err := FrozenBy(m)
	if err != nil {
		return nil, err
	}
	return marshalIndented(f, " ")
}

// Suspend publishes the frozen selector of a saved manifest and, if the operating system supports it,
// blocks programs that open the selector. [ReadSelector] is never blocked.
//
// The caller must call resume, even after an error. Once the frozen selector is durably replaced or
// removed, the caller passes the selector that the blocked programs should read. With nil they read the
// frozen selector and are refused; the same happens after 8 seconds or if this process dies. Only the first
// call of resume has an effect.
func Suspend(place authority.Place, m *manifest.Manifest) (resume func(selector []byte), err error) {
	if err := checkPlace(place); err != nil {
		return func([]byte) {}, err
	}
	text, err := frozenSelectorText(m)
	if err != nil {
		return func([]byte) {}, err
	}
	lease, err := atomicfile.ReplaceLeased(place.Selector(), 0o600, text)
	held := lease.Holds(place.Selector(), text)
	var once sync.Once
	release := func(selector []byte) { once.Do(func() { lease.Release(selector) }) }
	timer := time.AfterFunc(maxReaderWait, func() { release(nil) })
	resume = func(selector []byte) {
		timer.Stop()
		release(selector)
	}
	if err != nil {
		return resume, fmt.Errorf("publish selector: %w", err)
	}
	if held && bytes.Equal(ReadSelector(place).Text, text) {
		return resume, nil
	}
	resume(nil)
	return resume, verifySelectorText(place, text)
}

// readSelectorText reads the selector file. A selector that Suspend is blocking cannot be opened, so its
// text is derived from the manifest in the same way as in Suspend.
func readSelectorText(place authority.Place) (text []byte, err error) {
	for range 3 { // retry, because the migration may finish between these reads
		if text, err = system.ReadAtMost(place.Selector(), system.MaxMarker); !system.Leased(err) {
			return text, err
		}
		snap, unreadable := manifest.Open(place).Load()
		m := snap.Manifest
		hasIntent := unreadable == nil && m != nil && m.Intent != nil
		if hasIntent && (m.Fence != nil || m.Rollback != nil) {
			text, malformed := frozenSelectorText(m)
			file, missing := os.Stat(place.Selector())
			if errors.Join(malformed, missing) == nil && file.Size() == int64(len(text)) {
				return text, nil
			}
		}
	}
	return nil, &fs.PathError{
		Op:   "open",
		Path: place.Selector(),
		Err:  errors.New("another process holds a lease on it"),
	}
}
