package filestore

import (
	"bytes"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// modelCheck checks the read models of consecutive rows. It has a fast path for LoopX's usual layout, in which
// todo_read_model and todos are the projection's last two members. If their text is the same as in the previous
// row, it is not checked again. The Todos are recounted only if todo_count has changed, or if the length of their
// text has changed by at least minRecordLength. Whenever the fast path does not confirm the model, head.ModelFault
// decides; the head always gets that full check.
type modelCheck struct {
	lastValid []byte // text of the model and the Todos in the last valid row
	at        int    // offset of that text in its projection
	count     string
	length    int // length of the Todos' text
	sum       prefixSum
}

// minRecordLength is a lower bound on the length of a Todo record, which has at least an id, a schema_version, a
// role, a status and a text.
const minRecordLength = 64

// findWrongMember returns the name of the wrong member of todo_read_model, or "" if there is none.
func (m *modelCheck) findWrongMember(projection authority.Canonical) string {
	at := indexNear(projection, []byte(`,"todo_read_model":{`), m.at)
	if at < 0 {
		return head.ModelFault(projection)
	}
	end := projection[at:]
	if bytes.Equal(end, m.lastValid) {
		return ""
	}
	if !m.matchesByFastPath(end) {
		if fault := head.ModelFault(projection); fault != "" {
			return fault
		}
	}
	m.at, m.lastValid = at, append(m.lastValid[:0], end...)
	return ""
}

// matchesByFastPath reports whether the fast path confirms the read model. end is the projection from todo_read_model
// on.
func (m *modelCheck) matchesByFastPath(end []byte) bool {
	const todosName, digestName, countName = `},"todos":[`, `"records_sha256":"`, `"todo_count":`
	at := bytes.Index(end, []byte(todosName))
	if at < 0 || !bytes.HasSuffix(end, []byte("]}")) {
		return false
	}
	model, todos := end[:at], end[at+len(todosName)-1:len(end)-1]
	digest := bytes.Index(model, []byte(digestName))
	if digest < 0 || !bytes.HasPrefix(model[digest+len(digestName):], []byte(m.sum.digest(todos).String()+`"`)) {
		return false
	}
	place := bytes.LastIndex(model, []byte(countName))
	if place < 0 {
		return false
	}
	count, grown := string(model[place+len(countName):]), len(todos)-m.length
	known := count == m.count && -minRecordLength < grown && grown < minRecordLength
	if !known && count != strconv.FormatUint(canonical.Count(todos), 10) {
		return false
	}
	m.count, m.length = count, len(todos)
	return true
}

// indexNear is like bytes.Index, but searches around the expected offset first. If mark occurs several times, it
// may not return the first occurrence.
func indexNear(text, mark []byte, place int) int {
	for _, around := range [...]int{128, 4 << 10} {
		from := max(0, place-around)
		if to := min(len(text), place+around); from < to {
			if i := bytes.Index(text[from:to], mark); i >= 0 {
				return from + i
			}
		}
	}
	return bytes.Index(text, mark)
}
