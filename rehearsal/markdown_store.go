package rehearsal

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/store/witness"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// filesStore presents a copy's Markdown files as a store that takes commits. The files hold the head; the
// transactions exist only in memory.
type filesStore struct {
	authority.Named
	at            goalCopy
	rows          []filesCommit
	files         markdown.Files      // as they were read after the last commit
	head          authority.Canonical // built from files
	previousFiles *witness.Files      // the files before the last commit
}

func openFilesStore(at goalCopy) (*filesStore, error) {
	s := &filesStore{Named: authority.Name(authority.KindLegacy, at.place.GoalID()), at: at}
	if err := s.readFiles(); err != nil {
		return nil, err
	}
	first := authority.Transaction{
		Cursor:      1,
		Revision:    "1",
		OperationID: "files",
		Events:      []byte("[]"),
		Receipts:    []byte("[]"),
	}
	s.rows = []filesCommit{newFilesCommit(first, internHead(s.head), s.files)}
	return s, nil
}

func (s *filesStore) readFiles() (err error) {
	if s.files, err = s.at.loadFiles(); err != nil {
		return err
	}
	s.head, err = headAsWritten(s.files)
	return err
}

func (s *filesStore) wrapError(verb string, err error) error {
	speaker := authority.Speaker{Kind: s.Kind(), Goal: s.GoalID()}
	return speaker.Answer(verb, err, authority.Error{Class: authority.ClassFailed})
}

// Identity returns an empty identity, because Markdown files have none.
func (s *filesStore) Identity(context.Context) (authority.Identity, error) { return "", nil }

// Load returns the head of the files, as they were read after the last commit.
func (s *filesStore) Load(ctx context.Context) (authority.Head, error) {
	last := s.rows[len(s.rows)-1]
	return authority.Head{Cursor: last.Cursor, Revision: last.Revision, Projection: s.head}, ctx.Err()
}

func (s *filesStore) findOperation(operation string) (authority.Transaction, bool) {
	i := slices.IndexFunc(s.rows, func(row filesCommit) bool { return row.OperationID == operation })
	if i < 0 {
		return authority.Transaction{}, false
	}
	return s.rows[i].Transaction, true
}

// Receipt returns the stored result of an operation.
func (s *filesStore) Receipt(_ context.Context, operation string) (authority.Receipt, error) {
	row, found := s.findOperation(operation)
	if !found {
		missing := authority.Refuse(authority.ClassMissing, authority.ReasonNone, "no such operation")
		return authority.Receipt{}, s.wrapError("receipt", missing)
	}
	return authority.Receipt{Cursor: row.Cursor, Revision: row.Revision, Receipts: row.Receipts}, nil
}

// Scan reads the transactions after a cursor.
func (s *filesStore) Scan(_ context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	b, err := authority.BoundsOf(after, limit, authority.Cursor(len(s.rows)))
	if err != nil {
		return authority.Page{}, s.wrapError("scan", err)
	}
	var page []authority.Transaction
	for _, row := range s.rows[b.First-1 : b.Last] {
		row.Projection = row.head.join()
		page = append(page, row.Transaction)
	}
	return b.Page(page), nil
}

// CheckCommit returns the error that Commit would return, without writing.
func (s *filesStore) CheckCommit(_ context.Context, r authority.CommitRequest) error {
	offer, err := authority.OfferOf(r, nil)
	if err != nil {
		return s.wrapError("commit", err)
	}
	last := s.rows[len(s.rows)-1]
	known, _ := s.findOperation(r.OperationID)
	head := authority.Applied{Cursor: last.Cursor, Revision: last.Revision}
	return s.wrapError("commit", offer.Meets(head, known.Cursor))
}

// Commit writes the new head to the files, and keeps the transaction in memory.
func (s *filesStore) Commit(ctx context.Context, r authority.CommitRequest) (authority.Applied, error) {
	if err := s.CheckCommit(ctx, r); err != nil {
		return authority.Applied{}, err
	}
	before, err := witness.LoadFiles(s.GoalID(), s.at.registration.StateFile, s.at.place.LeaseDir())
	if err != nil {
		return authority.Applied{}, err
	}
	committed := internHead(r.Projection)
	// writeHead never removes a Todo or takes a lease back, so the head of an earlier row needs that row's files.
	if i := s.findHead(committed); i >= 0 {
		err = s.restoreFiles(i)
	} else {
		err = s.at.writeHead(s.files, r.Projection)
	}
	if err != nil {
		return authority.Applied{}, err
	}
	if err := s.readFiles(); err != nil {
		return authority.Applied{}, err
	}
	s.previousFiles = &before
	next := authority.Cursor(len(s.rows) + 1)
	row := authority.Transaction{
		Cursor:      next,
		Revision:    authority.Revision(next.String()),
		OperationID: r.OperationID,
		Events:      r.Events,
		Receipts:    r.Receipts,
	}
	s.rows = append(s.rows, newFilesCommit(row, committed, s.files))
	return authority.Applied{Cursor: next, Revision: row.Revision}, nil
}

// findHead returns the index of the first row that committed a head, or -1.
func (s *filesStore) findHead(committed internedText) int {
	return slices.IndexFunc(s.rows, func(row filesCommit) bool { return slices.Equal(row.head, committed) })
}

// filesAfter returns the files as they were after the row at an index.
func (s *filesStore) filesAfter(index int) markdown.Files {
	files := s.files // a commit changes only the state file and the leases
	files.State = s.rows[index].state.join()
	files.Leases = s.rows[index].leaseEntries()
	return files
}

// restoreFiles puts the files back as they were after the row at an index.
func (s *filesStore) restoreFiles(index int) error {
	wanted := s.filesAfter(index)
	restored := markdown.Returned{State: wanted.State}
	for _, lease := range wanted.Leases {
		if lease.Regular && strings.HasSuffix(lease.Name, ".json") {
			restored.Leases = append(restored.Leases, lease)
		}
	}
	for _, lease := range s.files.Leases {
		if slices.ContainsFunc(wanted.Leases, func(e markdown.LeaseEntry) bool { return e.Name == lease.Name }) {
			continue
		}
		if err := system.RemoveAll(filepath.Join(s.at.place.LeaseDir(), lease.Name)); err != nil {
			return err
		}
	}
	return s.at.writeFiles(restored)
}

// Close does nothing.
func (s *filesStore) Close() error { return nil }
