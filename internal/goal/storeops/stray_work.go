package storeops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// WorkOutside is the reason code for work that is in the Markdown files but not in the authority.
const WorkOutside = "work_outside_authority"

// StrayWork returns a hold if the Markdown files contain work that the authority lacks. Either
// LoopX 0.5 or an editor wrote it to the files, or a restored store has lost it. There is no hold
// if the files cannot be read.
func StrayWork(ctx context.Context, g *Goal, live manifest.Binding, head authority.Head) []hold.Hold {
	stray := g.findWorkOnlyInMarkdown(ctx, live, head)
	if stray.None() {
		return nil
	}
	return []hold.Hold{{Code: WorkOutside, Record: "state_file", Acceptable: true, Local: g.Registration.StateFile,
		Detail: "the Markdown files hold work that the store lacks: " + describeStrayWork(stray)}}
}

func (g *Goal) findWorkOnlyInMarkdown(ctx context.Context, live manifest.Binding, head authority.Head) markdown.Stray {
	files, err := g.LoadFiles()
	if err != nil || len(head.Projection) == 0 {
		return markdown.Stray{}
	}
	if _, untouched := cursorOfStateFileImport(g.Folder, nil, authority.DigestOf(files.State)); untouched {
		files.State = nil // the state file is as imported, so only leases can be new
	}
	if markdown.StrayWork(files, g.now(), head.Projection).None() {
		return markdown.Stray{}
	}
	// LoopX commits first and renders the state file afterwards. If the store took commits since the
	// given head was read, the files may show them, and that is not work outside the store.
	ref := QuickReadRef(g, live)
	ref.Marked = lastRenderedCursor(files.State) // no earlier answer is cached for this question
	if now, err := g.Stores.Glance(ctx, ref); err != nil || min(now.End.Cursor, ref.Marked) > head.Cursor {
		return markdown.Stray{}
	}
	heads := []authority.Canonical{head.Projection}
	err = g.With(ctx, ref, func(store authority.History) error {
		for _, cursor := range g.cursorsShownByUneditedFiles(files.State) {
			if cursor == 0 || cursor >= head.Cursor {
				continue
			}
			page, err := store.Scan(ctx, cursor-1, 1)
			if err != nil {
				return err
			}
			for _, commit := range page.Transactions {
				heads = append(heads, commit.Projection)
			}
		}
		return nil
	})
	if err != nil {
		return markdown.Stray{} // without the older heads, an outdated state file looks like an edited one
	}
	return markdown.StrayWork(files, g.now(), heads...)
}

// lastRenderedCursor returns the commit from which a state file was last rendered, or 0.
func lastRenderedCursor(state []byte) (cursor authority.Cursor) {
	marks, _ := markdown.Watermarks(state) // a file with broken markers still has them
	for _, mark := range marks {
		cursor = max(cursor, storename.CursorOf(mark.Revision))
	}
	return cursor
}

// cursorsShownByUneditedFiles returns the older commits that unedited Markdown files may still show: the
// last import and the last rendering. An import by LoopX itself is commit 1.
func (g *Goal) cursorsShownByUneditedFiles(state []byte) []authority.Cursor {
	last := authority.Cursor(1)
	for _, m := range manifestsOfMarkdownImports(g.Folder, nil) {
		last = max(last, m.Source.Cursor)
	}
	return slices.Compact([]authority.Cursor{last, lastRenderedCursor(state)})
}

func describeStrayWork(s markdown.Stray) string {
	const named = 3
	var parts []string
	for _, kind := range []struct {
		verb string
		ids  []string
	}{{"added", s.Added}, {"changed", s.Changed}, {"leased", s.Leased}} {
		if len(kind.ids) == 0 {
			continue
		}
		part := kind.verb + " " + strings.Join(kind.ids[:min(named, len(kind.ids))], ", ")
		if more := len(kind.ids) - named; more > 0 {
			part += fmt.Sprintf(" and %d more", more)
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, "; ")
}
