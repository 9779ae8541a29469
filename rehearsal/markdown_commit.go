package rehearsal

import (
	"bytes"
	"unique"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// filesCommit is a commit to Markdown files, with the files after it. Its texts are interned in pieces: a commit
// changes few Todos, so a workload's commits share nearly all of their memory.
type filesCommit struct {
	authority.Transaction // without its Projection, which is in head
	head, state           internedText
	leases                []unique.Handle[leaseFile]
}

// leaseFile is a markdown.LeaseEntry that can be interned.
type leaseFile struct {
	name, text          string
	isRegular, isFolder bool
}

func newFilesCommit(row authority.Transaction, committed internedText, after markdown.Files) filesCommit {
	c := filesCommit{Transaction: row, head: committed, state: internPieces(after.State, "\n")}
	for _, e := range after.Leases {
		c.leases = append(c.leases, unique.Make(leaseFile{e.Name, string(e.Bytes), e.Regular, e.Folder}))
	}
	return c
}

func (c filesCommit) leaseEntries() (entries []markdown.LeaseEntry) {
	for _, lease := range c.leases {
		f := lease.Value()
		entry := markdown.LeaseEntry{Name: f.name, Regular: f.isRegular, Folder: f.isFolder, Bytes: []byte(f.text)}
		entries = append(entries, entry)
	}
	return entries
}

// internedText is a text in pieces, each of which is in memory only once.
type internedText []unique.Handle[string]

// internHead splits a head between its records. A split inside a string does no harm.
func internHead(projection authority.Canonical) internedText { return internPieces(projection, "},{") }

func internPieces(text []byte, separator string) internedText {
	pieces := make(internedText, 0, bytes.Count(text, []byte(separator))+1)
	for piece := range bytes.SplitAfterSeq(text, []byte(separator)) {
		pieces = append(pieces, unique.Make(string(piece)))
	}
	return pieces
}

func (t internedText) join() []byte {
	var text bytes.Buffer
	for _, piece := range t {
		text.WriteString(piece.Value())
	}
	return text.Bytes()
}
