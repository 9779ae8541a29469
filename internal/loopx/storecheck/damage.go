package storecheck

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// damagedStore is a small store of its own for one damage.
type damagedStore struct {
	*writeCheck
	place   authority.Place
	another authority.Place // has a sound store of the same Goal, with another identity
}

// checkDamage damages one thing at a time, each in a new store, so that no safeguard hides the lack of another.
func (c *checker) checkDamage(ctx context.Context, another authority.Place) {
	selected := c.hasOpener && c.store.Release.Problem(loopx.Layout{Kind: c.store.Kind, Selected: true}) == nil
	var sound damagedStore
	if c.store.Path != "" {
		sound = c.createSmallStore("sound", trialGoal)
	}
	for i, d := range damages {
		if c.stopped() || !d.appliesTo(c.store.Kind) || d.needsSelector && !selected {
			continue
		}
		s, name := sound, "damaged-"+strconv.Itoa(i)
		if c.store.Path == "" {
			s = c.createSmallStore(name, trialGoal+"-"+name)
		} else {
			s.place, s.another = c.moveTo(c.trialRoot(name), trialGoal), another
		}
		if c.stopped() { // the place may be invalid
			return
		}
		if c.store.Path != "" {
			c.fail(s.replaceFolder(sound.place))
		}
		if selected {
			c.fail(s.writeSelector(s.identity))
			c.location.Root = s.place.Root()
		}
		s.expectHead("loadAuthority of a new store", s.head()) // this also fills any cache
		switch {
		case c.stopped():
		case s.apply(ctx, d):
			s.expectDamageRefused(d)
		default:
			c.skip("calls after "+d.name, "the store's layout does not allow that change")
		}
	}
}

func (c *checker) createSmallStore(name, goal string) damagedStore {
	s := damagedStore{writeCheck: &writeCheck{checker: c}, place: c.moveTo(c.trialRoot(name), goal)}
	s.commitPlainly(newestCommit)
	s.identity = authority.Identity(canonical.MapOf(c.call("storeIdentity")).Text("store_identity"))
	return s
}

// replaceFolder replaces the store's folder with a copy of another place's.
func (s *damagedStore) replaceFolder(from authority.Place) error {
	if err := system.RemoveAll(s.location.Directory); err != nil {
		return err
	}
	return os.CopyFS(s.location.Directory, os.DirFS(filepath.Dir(storePath(from, s.store.Kind))))
}

func (s *damagedStore) writeSelector(identity authority.Identity) error {
	text, err := fence.SelectionText(fence.Selection{Provider: s.store.Kind, GoalID: s.location.Goal, StoreIdentity: identity, TenantID: s.location.Tenant})
	if err != nil {
		return err
	}
	return writeFile(s.place.Selector(), text)
}

// writeFile does not flush, since the file is disposable.
func writeFile(path string, content []byte) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600))
}

func (c *checker) foreignIdentity() authority.Identity {
	return authority.Identity(string(c.store.Kind) + ":" + foreignDigits)
}

// changeIdentityFile also removes the selector, so that only the journal itself shows the change.
func (s *damagedStore) changeIdentityFile() error {
	return errors.Join(writeFile(s.place.StoreIdentity(), []byte(s.foreignIdentity())), system.RemoveAll(s.place.Selector()))
}

// apply damages the store, and reports whether it could. A later release may forbid a change, as by a trigger.
func (s *damagedStore) apply(ctx context.Context, d damage) bool {
	switch {
	case d.files != nil:
		s.fail(d.files(s))
		return true
	case s.store.Kind == authority.KindSQLite:
		return canonical.MapOf(s.call("editDatabase", s.store.Path, d.sqlite)).Text("status") == "edited"
	case s.store.Kind == authority.KindPostgreSQL:
		result, err := s.store.Admin.ExecContext(ctx, strings.Replace(d.postgresql, "GOAL", "goal_id = "+quoteLiteral(s.location.Goal), 1))
		if err != nil {
			return false
		}
		changed, err := result.RowsAffected()
		return err == nil && changed > 0
	}
	sound, err := system.ReadFile(s.store.Path)
	if err == nil {
		sound, err = canonical.Append(nil, sound)
	}
	if err != nil {
		s.fail(err)
		return false
	}
	document := canonical.MapOf(sound)
	d.journal(document)
	s.fail(writeFile(s.store.Path, document.Spell()))
	return !bytes.Equal(document.Spell(), sound)
}

func (s *damagedStore) expectDamageRefused(d damage) {
	t, handle := s.commits[d.cursor-1], 1 // as each command does, a new instance opens the store
	if d.whileOpen {
		handle = 0
	}
	if s.schema == schemaV1 {
		d.trusted |= d.trustedInV1
	}
	try := func(p probes, method string, args ...any) {
		if d.refused&p == 0 || s.stopped() {
			return
		}
		answer := s.callConcurrently(call{Handle: handle, Method: method, Args: args})[0]
		switch canonical.MapOf(answer).Text("status") {
		case "conflict": // nothing was written, and no result was claimed
			return
		case "loaded", "found", "receipts", "missing", "page", "applied":
			if d.trusted&p != 0 && s.excuse(rowsAreTrusted) {
				return
			}
		}
		s.expectRefusal(commitSubject(method+" of a damaged store ("+d.name+")", t), answer)
	}
	try(loadHead, "loadAuthority")
	try(readReceipt, "readReceipt", t.OperationID)
	if s.hasBatchRead {
		try(readReceipt, "readReceipts", []string{t.OperationID})
	}
	try(scanCommit, "scanCommitted", cursorJSON(t.Cursor-1), 1)
	var parent authority.Revision
	if t.Cursor > firstCommit {
		parent = s.commits[t.Cursor-2].Revision
	}
	try(repeatCommit, "commitAuthority", requestFor(t, parent))
	try(addCommit, "commitAuthority", requestFor(syntheticCommit(newestCommit+1, nil), s.lastCommit().Revision))
}
