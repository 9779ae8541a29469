package markdown

import (
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"iter"
)

// RoleKnown returns a row's role, and whether it could be determined. LoopX 0.5 writes no role into its
// archive, but two other things reveal it. Each task class belongs to only one role, since LoopX refuses
// it for the other, and the id that LoopX generates is a hash that includes the role.
func (r *Row) RoleKnown() (Role, bool) {
	if r.Role != RoleUnknown {
		return r.Role, true
	}
	switch class := r.Fields.Text("task_class"); {
	case class == "advancement_task", class == "continuous_monitor", class == "blocker":
		return RoleAgent, true
	case r.firstRules:
		return RoleUnknown, false
	case class == "user_gate", class == "user_action":
		return RoleUser, true
	}
	return r.roleFromID, r.roleFromID != RoleUnknown
}

// deriveTodoID returns the id that LoopX generates for a Todo, from its role, its section's heading, its
// position in that section (counted from 1) and its text.
func deriveTodoID(role Role, section string, index int, text string) string {
	sum := sha1.Sum([]byte(string(role) + "|" + section + "|" + decimal(index) + "|" + text))
	return "todo_" + hex.EncodeToString(sum[:])[:12]
}

var derivedIDPattern = lazyRegexp(`^todo_[0-9a-f]{12}$`)

// maxRemovedTodos is how many Todos may have left the file since LoopX generated a remaining Todo's id.
// It bounds the search in inferRolesFromIDs.
const maxRemovedTodos = 1000

// inferRolesFromIDs finds the role of each archived row that has no other sign of one, by recomputing its
// id. This fails if someone edited the text or chose the id. The original position is unknown, so each is
// tried in turn, beginning with that of the last match: neighbours in the archive were added at nearby positions.
func (l *Listing) inferRolesFromIDs(headings map[Role]string) {
	lastMatch := 1
	for _, row := range l.Rows {
		if _, known := row.RoleKnown(); known || !derivedIDPattern().MatchString(row.TodoID) {
			continue
		}
		for index := range positionsAround(lastMatch, len(l.Rows)+maxRemovedTodos) {
			row.roleFromID = row.roleMatchingID(index, headings)
			if row.roleFromID != RoleUnknown {
				lastMatch = index
				break
			}
		}
	}
}

// positionsAround yields each position from 1 to last once, by its distance from start.
func positionsAround(start, last int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for below, above := start, start+1; below >= 1 || above <= last; below, above = below-1, above+1 {
			if below >= 1 && !yield(below) {
				return
			}
			if above <= last && !yield(above) {
				return
			}
		}
	}
}

func (r *Row) roleMatchingID(index int, headings map[Role]string) Role {
	for _, role := range []Role{RoleAgent, RoleUser} {
		if deriveTodoID(role, cmp.Or(headings[role], headingOf(role)), index, r.Text) == r.TodoID {
			return role
		}
	}
	return RoleUnknown
}
