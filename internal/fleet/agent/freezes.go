package agent

import (
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// span is a period in which nobody could write to a Goal.
type span struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// mergeSpans joins spans that overlap, and drops those that have no start or no end.
func mergeSpans(spans []span) (all []span) {
	for _, s := range slices.SortedFunc(slices.Values(spans), func(a, b span) int { return a.From.Compare(b.From) }) {
		switch last := len(all) - 1; {
		case s.From.IsZero() || !s.To.After(s.From):
		case last < 0 || s.From.After(all[last].To):
			all = append(all, s)
		case s.To.After(all[last].To):
			all[last].To = s.To
		}
	}
	return all
}

// recordFreeze records a freeze that a guard observed, because a command that hangs or dies may never write it to
// the manifest. Short freezes are left to the manifest, which measures them more exactly.
func (i *inventory) recordFreeze(request string, s span) {
	i.Lock()
	defer i.Unlock()
	if request != "" && s.To.Sub(s.From) > time.Second {
		i.freezes[request] = mergeSpans(append(i.freezes[request], s))
	}
}

// updateFreezes brings the freezes of a request up to date, from its guards and from the Goal's manifests.
func (a *agent) updateFreezes(s *savedRequest) {
	a.inventory.Lock()
	spans := slices.Concat(s.Freezes, a.inventory.freezes[s.Request])
	delete(a.inventory.freezes, s.Request)
	a.inventory.Unlock()
	if place, err := a.locateGoal(fleet.Key{Registry: s.Registry, Goal: s.Goal}); err == nil {
		// Errors are ignored here: an unreadable manifest fails the Goal's health check.
		folder := manifest.Open(place)
		current, _ := folder.Load()
		spans = append(spans, freezesInManifest(current.Manifest, s.operationPrefix())...)
		closed, _ := folder.Closed()
		for _, id := range closed {
			earlier, _ := folder.LoadClosed(id)
			spans = append(spans, freezesInManifest(earlier.Manifest, s.operationPrefix())...)
		}
	}
	s.Freezes = mergeSpans(spans)
}

// freezesInManifest returns the freezes in a manifest whose operation ids have the given prefix.
func freezesInManifest(m *manifest.Manifest, prefix string) (spans []span) {
	if m == nil {
		return nil
	}
	add := func(operation string, from, to time.Time) {
		if strings.HasPrefix(operation, prefix) {
			spans = append(spans, span{from, to})
		}
	}
	for _, u := range m.Undone {
		add(u.OperationID, u.FrozenAt, u.At)
	}
	switch {
	case m.Fence == nil:
	case m.Promotion != nil:
		add(m.Promotion.OperationID, m.Fence.FrozenAt, m.Promotion.PublishedAt)
	case m.Phase == manifest.PhaseAborted && len(m.Steps) > 0:
		abort := m.LastMove()
		add(abort.OperationID, m.Fence.FrozenAt, abort.FinishedAt)
	}
	if back := m.Rollback; back != nil {
		add(back.OperationID, back.FrozenAt, back.RestoredAt)
	}
	return spans
}

// stalls are the lengths of the freezes in milliseconds.
func (s *savedRequest) stalls() (all []int64) {
	for _, f := range s.Freezes {
		all = append(all, f.To.Sub(f.From).Milliseconds())
	}
	return all
}
