package commandcheck

import (
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// unevenlyReadCodes are the findings with which LoopX's writer of Markdown files sees other Todos than its reader.
var unevenlyReadCodes = []string{markdown.CodeSectionRepeated, markdown.CodeOpenFence, markdown.CodeEventLog}

// FindMarkdownObstacle returns the code of a finding that keeps an archive of these files from being judged, or "".
func FindMarkdownObstacle(goal *markdown.Goal) string {
	for _, finding := range goal.Findings {
		if slices.Contains(unevenlyReadCodes, finding.Code) {
			return finding.Code
		}
	}
	return ""
}

// TouchRowsWithoutID changes the Todos whose id LoopX derives from their place, so that writing the head gives their
// rows that id. It would otherwise change when an earlier row is archived.
func TouchRowsWithoutID(goal *markdown.Goal, projection authority.Canonical, now time.Time) authority.Canonical {
	h := head.Of(projection)
	for _, row := range goal.Listing.Rows {
		if row.Derived && !row.Archived {
			todo := h.Todos.Of(row.TodoID)
			todo.SetText("updated_at", formatTime(now))
			h.Todos.Put(row.TodoID, todo.Spell())
		}
	}
	return h.Spell()
}

// MarkdownReader reads the heads of Markdown files for Copy.Load. Unlike an import, it keeps the leases of archived
// Todos. It leaves out the rows that were archived at its first reading, which may repeat an id or have none.
type MarkdownReader struct {
	active map[string]bool // by id, at the first reading
}

// Read returns the Todos and leases of the files.
func (m *MarkdownReader) Read(goal *markdown.Goal) head.Head {
	isFirst := m.active == nil
	if isFirst {
		m.active = map[string]bool{}
	}
	h := head.Head{Members: canonical.Map{}}
	if goal.Listing == nil {
		return h
	}
	for _, row := range goal.Listing.Rows {
		if isFirst && !row.Archived {
			m.active[row.TodoID] = true
		}
		if row.Archived && m.active[row.TodoID] { // LoopX appends to the archive, so the last row with an id counts
			h.Todos.Put(row.TodoID, row.Record())
		}
	}
	for _, row := range goal.Listing.Rows {
		if !row.Archived {
			h.Todos.Put(row.TodoID, row.Record())
		}
	}
	for _, lease := range goal.Leases {
		h.Leases.Put(lease.TodoID, lease.Record)
	}
	return head.Of(h.Spell())
}
