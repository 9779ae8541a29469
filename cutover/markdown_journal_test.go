package cutover_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// A Goal goes from its files into a journal and back, twice, with forty changes each time. The
// journal is at its default location in format v1, a selector names it, and the second one begins
// with every row of the first.
func TestFilesToFileAndBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	var operations []string
	for round := range 2 {
		request := freezeMarkdown()
		request.To = cutover.Target{Kind: authority.KindFile}
		r.run(request)
		for _, command := range []string{cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote} {
			r.run(cutover.Request{Command: command})
		}
		r.requireJournalSelected()
		s := r.openStore(authority.KindFile, side.AccessWrite)
		r.commitTodoChanges(s, fmt.Sprintf("round%d", round), 40)
		last, err := s.Load(context.Background())
		if err = errors.Join(err, s.Close()); err != nil {
			t.Fatal(err)
		}
		before := operations
		operations = r.operations(authority.KindFile)
		if len(operations) != len(before)+41 || fmt.Sprint(operations[:len(before)]) != fmt.Sprint(before) {
			t.Fatalf("%d operations after %d", len(operations), len(before))
		}
		r.requireManifestVerifies()
		r.run(rollbackToMarkdown())
		r.requireAuthority(authority.KindLegacy)
		r.assertMarkdownMatches(last.Projection)
		r.requireManifestVerifies()
		for _, path := range []string{r.flow.Place.WriterFence(), r.flow.Place.Selector(), r.flow.Place.Journal()} {
			if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s is there: %v", r.flow.Place.Rel(path), err)
			}
		}
	}
}

// A cutover into a journal that fails during the downtime is undone entirely, and does not block
// the next. An abort leaves nothing at the journal's location.
func TestFilesToFileUndone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	request := freezeMarkdown()
	request.Command, request.MaxStall, request.To = cutover.CommandCutover, time.Minute, cutover.Target{Kind: authority.KindFile}
	good := r.flow.Probes
	for range 2 {
		r.flow.Probes = newBrokenProber
		if _, err := r.tryRun(request); err == nil {
			t.Fatal("a cutover without a probe went through")
		}
		r.requireAuthority(authority.KindLegacy)
		r.editFile(r.statePath(), "[P3] Wait for the", "[P3] Wait for the the")
	}
	r.flow.Probes = good
	freeze := freezeMarkdown()
	freeze.To = request.To
	r.run(freeze)
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindLegacy)
	for _, path := range []string{r.flow.Place.WriterFence(), r.flow.Place.Selector(), r.flow.Place.Journal()} {
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s is there: %v", r.flow.Place.Rel(path), err)
		}
	}
	r.run(request)
	r.requireJournalSelected()
	head, err := r.openStore(authority.KindFile, side.AccessUntouched).Load(context.Background())
	if err != nil || head.Cursor != 1 || !bytes.Contains(head.Projection, []byte("Wait for the the the")) {
		t.Errorf("cursor %s, %v, head %s", head.Cursor, err, head.Projection)
	}
}

// A commit on the journal behind the fence of a rollback to the files, by a writer that
// heeds no lock, is seen when the journal was set aside: nothing is published, and abort gives the Goal back to the journal
// with that commit in it, the files as they were.
func TestFilesAndAWriteOnTheJournalBehindTheFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	request := freezeMarkdown()
	request.To = cutover.Target{Kind: authority.KindFile}
	r.run(request)
	for _, command := range []string{cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote} {
		r.run(cutover.Request{Command: command})
	}
	r.commitTodoChanges(r.openStore(authority.KindFile, side.AccessWrite), "a", 2)
	before := r.readFile(r.statePath())
	good := r.flow.Stores
	written := r.withRogue()
	r.flow.Stores = viewHookStores{good, r.flow.Place.Journal(), func() { writeFile(t, r.flow.Place.Journal(), written) }, new(bool)}
	_, err := r.tryRun(rollbackToMarkdown())
	r.flow.Stores = good
	if got := hold.AsRefusal(err); got.Kind != hold.KindUnproved || got.Reason != "target_moved_while_frozen" {
		t.Fatalf("a write behind the fence: %v", err)
	}
	r.requireJournalSelected()
	if got := r.operations(authority.KindFile); len(got) != 4 || got[3] != "rogue-1" {
		t.Errorf("the journal holds %v", got)
	}
	if !bytes.Equal(r.readFile(r.statePath()), before) {
		t.Error("the state file is not what it was")
	}
	r.run(rollbackToMarkdown())
	r.requireAuthority(authority.KindLegacy)
}

// withRogue returns the current journal with one more commit.
func (r *markdownRig) withRogue() []byte {
	r.Helper()
	was := r.readFile(r.flow.Place.Journal())
	r.commitIgnoringFence(r.flow.Place.Journal())
	defer writeFile(r.T, r.flow.Place.Journal(), was)
	return r.readFile(r.flow.Place.Journal())
}

// operations are the operations of the store of that kind, in cursor order.
func (r *markdownRig) operations(kind authority.Kind) []string {
	r.Helper()
	s := r.openStore(kind, side.AccessUntouched)
	view, err := s.View(context.Background())
	if err != nil {
		r.Fatal(err)
	}
	all, err := view.Operations(context.Background())
	if err = errors.Join(err, view.Close(), s.Close()); err != nil {
		r.Fatal(err)
	}
	return all
}
