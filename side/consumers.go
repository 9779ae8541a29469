package side

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The consumers that LoopX 2.1.1 has: whoever keeps a cursor of what was committed, to go on from there.
const (
	Display    = "display"     // the Todo sections of the state file
	RunHistory = "run_history" // each refresh of the state names the commit that it planned over
)

// Consumers are those who follow the commits of a Goal, each with the last one that he has taken. Cursors are the
// same in every store that a Goal goes to, so that who reads by cursor goes on at the same place. One that keeps no
// cursor, or an unreadable one, is left out: nothing is decided by it.
func Consumers(g *Goal, m *manifest.Manifest, head authority.Head) (all []manifest.Consumer) {
	if shown, found := Displayed(g, m, head); found {
		all = append(all, manifest.Consumer{Name: Display, Cursor: shown})
	}
	if cursor, found := runHistoryCursor(filepath.Join(g.Place.Root(), "goals", g.Place.GoalID(), "runs", "index.jsonl")); found {
		all = append(all, manifest.Consumer{Name: RunHistory, Cursor: min(cursor, head.Cursor)})
	}
	return all
}

// ConsumersIn are the consumers of a Goal in the target that has it now.
func ConsumersIn(ctx context.Context, g *Goal, m *manifest.Manifest) []manifest.Consumer {
	head, err := Ask(ctx, g.Stores, Beside(g, m.Target), History.Load)
	if err != nil {
		return nil // the target was proved; who reads it is no part of that
	}
	return Consumers(g, m, head)
}

// Displayed is the last commit that the state file shows. LoopX writes it with each change of a Todo, and names the
// revision there. A file that nobody wrote since it was imported shows that import. The record may be nil.
func Displayed(g *Goal, m *manifest.Manifest, head authority.Head) (authority.Cursor, bool) {
	state, err := legacy.ReadState(g.Registration.StateFile)
	if err != nil {
		return 0, false
	}
	marks, all, err := legacy.Shows(state, head.Projection)
	switch {
	case err != nil:
		return 0, false
	case all:
		return head.Cursor, true
	case len(marks) == 0:
		at, found := importCursor(g.Folder, m, authority.DigestOf(state))
		if found && at != head.Cursor && legacy.Brings(state, g.Place.GoalID(), head.Projection) {
			at = head.Cursor
		}
		return at, found
	}
	shown := head.Cursor
	for _, mark := range marks {
		shown = min(shown, cursorOfRevision(mark.Revision))
	}
	return shown, true
}

// importCursor is where a state file was last imported as it is. The Goal may have moved on since: then the record of the
// import is closed.
func importCursor(f *manifest.Folder, m *manifest.Manifest, state authority.Digest) (at authority.Cursor, found bool) {
	for _, r := range importManifests(f, m) {
		if r.Kept.State == state && r.Source.Cursor > at {
			at, found = r.Source.Cursor, true
		}
	}
	return at, found
}

// importManifests are the manifests of the migrations that kept legacy files.
func importManifests(f *manifest.Folder, m *manifest.Manifest) []*manifest.Manifest {
	records := []*manifest.Manifest{m}
	if now, err := f.Load(); err == nil { // a migration that is planned has no record yet
		records = append(records, now.Manifest)
	}
	closed, _ := f.Closed() // nothing is decided by what cannot be read
	for _, id := range closed {
		if earlier, err := f.LoadClosed(id); err == nil {
			records = append(records, earlier.Manifest)
		}
	}
	return slices.DeleteFunc(records, func(r *manifest.Manifest) bool { return r == nil || r.Kept == nil })
}

// cursorOfRevision is the cursor in a revision: that of a journal has a digest behind it.
func cursorOfRevision(revision authority.Revision) authority.Cursor {
	parts := strings.Split(string(revision), ":")
	text := parts[len(parts)-1]
	if parts[0] == string(authority.KindFile) && len(parts) > 1 {
		text = parts[1]
	}
	cursor, err := authority.ParseCursor(text)
	if err != nil {
		return 0
	}
	return cursor
}

// runHistoryCursor is the newest commit that the run history names. Only its end is read, since it grows with every run.
func runHistoryCursor(index string) (authority.Cursor, bool) {
	const end = 1 << 20
	text, err := lastBytes(index, end)
	if err != nil {
		return 0, false
	}
	for len(text) > 0 {
		line := text[bytes.LastIndexByte(text, '\n')+1:]
		text = bytes.TrimSuffix(text[:len(text)-len(line)], []byte("\n"))
		var run struct {
			Source struct {
				Cursor string `json:"cursor"`
			} `json:"todo_source"`
		}
		if json.Unmarshal(line, &run) != nil {
			continue
		}
		if cursor, err := authority.ParseCursor(run.Source.Cursor); err == nil {
			return cursor, true
		}
	}
	return 0, false
}

func lastBytes(path string, n int64) (_ []byte, err error) {
	file, err := system.Open(path)
	if err != nil {
		return nil, err
	}
	defer Closing(file, &err)
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(file, max(0, info.Size()-n), n))
}

// Leaving is what would stay behind if a Goal left its live store now: a process that has that open, and commits that
// the state file does not show. LoopX shows them with its next write of a Todo, whichever file or database the Goal
// is in then. Only for one in PostgreSQL its command line shows nothing any more, and there alone that is a hold.
func Leaving(ctx context.Context, g *Goal, m *manifest.Manifest, live End, head authority.Head) []hold.Hold {
	holds, to := append(KeptOpen(ctx, g, m, live), OtherMount(g, m)...), m.Target.Kind
	if live == Target {
		to = m.Source.Kind
	}
	if live == Source && !g.Store(m, live).Traits().Files {
		holds = append(holds, StrayWork(ctx, g, m.Source, head)...)
	}
	if to != authority.KindPostgreSQL || g.Store(m, live).Traits().Files {
		return holds
	}
	first, found := Displayed(g, m, head)
	for until := time.Now().Add(gracePeriod); found; { // a write of LoopX commits first, and shows it a moment later
		shown, _ := Displayed(g, m, head)
		if shown > first || shown == head.Cursor {
			return holds
		}
		if !time.Now().Before(until) {
			return append(holds, hold.Hold{Code: hold.ConsumerBehind, Record: Display, Acceptable: true,
				Detail: "the state file shows nothing after cursor " + shown.String() + ", and LoopX's command line shows no Goal that is in PostgreSQL: " +
					"`project` brings the file up to date, now or later"})
		}
		select {
		case <-ctx.Done():
			return holds
		case <-time.After(gracePeriod / 20):
		}
	}
	return holds
}
