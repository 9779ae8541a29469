package legacy

import (
	"cmp"
	"crypto/sha1"
	"encoding/hex"
)

// RoleKnown reports the role of a row as a record may have it. LoopX 0.5 writes no role into its archive,
// but two other things tell it: a task class belongs to one role alone, since LoopX refuses it for the
// other, and the id that LoopX gave to a Todo was made of its role.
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

// deriveTodoID is the id that LoopX gives to a Todo: it depends on its role, the heading of its section, its
// place there, counted from 1, and its text.
func deriveTodoID(role Role, section string, index int, text string) string {
	sum := sha1.Sum([]byte(string(role) + "|" + section + "|" + decimal(index) + "|" + text))
	return "todo_" + hex.EncodeToString(sum[:])[:12]
}

var derivedIDPattern = lazyRegexp(`^todo_[0-9a-f]{12}$`)

// maxRemovedTodos is how many Todos may be gone from a file since LoopX gave an id to one that is still there.
const maxRemovedTodos = 1000

// inferRolesFromIDs looks for the role that the id of an archived row was made of, where nothing else tells it.
// There is none if somebody edited the text or wrote the id. The place in the section has to be tried;
// Todos are archived in order, so that the next place is mostly the right one.
func (l *Listing) inferRolesFromIDs(headings map[Role]string) {
	places, at := len(l.Rows)+maxRemovedTodos, 0
	for _, row := range l.Rows {
		if _, known := row.RoleKnown(); known || !derivedIDPattern().MatchString(row.TodoID) {
			continue
		}
		for n := 0; n < places && row.roleFromID == RoleUnknown; n++ {
			index := (at+n)%places + 1
			if row.roleFromID = row.roleMatchingID(index, headings); row.roleFromID != RoleUnknown {
				at = index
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
