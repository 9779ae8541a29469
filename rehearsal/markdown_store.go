package rehearsal

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/witness"
)

// filesStore presents a copy's Markdown files as a store that takes commits. The files hold the head; the
// transactions exist only in memory.
type filesStore struct {
	authority.Named
	at            goalCopy
	rows          []authority.Transaction
	filesAfter    []legacy.Files // for each row
	previousFiles *witness.Files // the files before the last commit
}

func openFilesStore(at goalCopy) (*filesStore, error) {
	files, err := at.loadFiles()
	if err != nil {
		return nil, err
	}
	projection, err := headAsWritten(files)
	first := authority.Transaction{
		Cursor:      1,
		Revision:    "1",
		OperationID: "files",
		Events:      []byte("[]"),
		Projection:  projection,
		Receipts:    []byte("[]"),
	}
	return &filesStore{
		Named:      authority.Name(authority.KindLegacy, at.place.GoalID()),
		at:         at,
		rows:       []authority.Transaction{first},
		filesAfter: []legacy.Files{files},
	}, err
}

func (s *filesStore) wrapError(verb string, err error) error {
	speaker := authority.Speaker{Kind: s.Kind(), Goal: s.GoalID()}
	return speaker.Answer(verb, err, authority.Error{Class: authority.ClassFailed})
}

// Identity returns an empty identity, because Markdown files have none.
func (s *filesStore) Identity(context.Context) (authority.Identity, error) { return "", nil }

// Load builds the head from the files, as they were read after the last commit.
func (s *filesStore) Load(ctx context.Context) (authority.Head, error) {
	projection, err := headAsWritten(s.filesAfter[len(s.filesAfter)-1])
	last := s.rows[len(s.rows)-1]
	return authority.Head{
		Cursor:     last.Cursor,
		Revision:   last.Revision,
		Projection: projection,
	}, errors.Join(err, ctx.Err())
}

func (s *filesStore) findOperation(operation string) (authority.Transaction, bool) {
	i := slices.IndexFunc(s.rows, func(row authority.Transaction) bool { return row.OperationID == operation })
	if i < 0 {
		return authority.Transaction{}, false
	}
	return s.rows[i], true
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
	return b.Page(s.rows[b.First-1 : b.Last]), nil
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
	if err := s.write(r.Projection); err != nil {
		return authority.Applied{}, err
	}
	after, err := s.at.loadFiles()
	if err != nil {
		return authority.Applied{}, err
	}
	s.filesAfter = append(s.filesAfter, after)
	s.previousFiles = &before
	next := authority.Cursor(len(s.rows) + 1)
	row := authority.Transaction{
		Cursor:      next,
		Revision:    authority.Revision(next.String()),
		OperationID: r.OperationID,
		Events:      r.Events,
		Projection:  r.Projection,
		Receipts:    r.Receipts,
	}
	s.rows = append(s.rows, row)
	return authority.Applied{Cursor: next, Revision: row.Revision}, nil
}

// write makes the files represent a head. For the head of an earlier row it restores that row's files, because
// writeHead never removes a Todo or takes a lease back.
func (s *filesStore) write(projection authority.Canonical) error {
	for i, row := range s.rows {
		if bytes.Equal(row.Projection, projection) {
			return s.restoreFiles(i)
		}
	}
	return s.at.writeHead(projection)
}

// restoreFiles puts the files back as they were after the row at an index.
func (s *filesStore) restoreFiles(index int) error {
	wanted := s.filesAfter[index]
	restored := legacy.Returned{State: wanted.State}
	for _, lease := range wanted.Leases {
		if lease.Regular && strings.HasSuffix(lease.Name, ".json") {
			restored.Leases = append(restored.Leases, lease)
		}
	}
	for _, lease := range s.filesAfter[len(s.filesAfter)-1].Leases {
		if slices.ContainsFunc(wanted.Leases, func(e legacy.LeaseEntry) bool { return e.Name == lease.Name }) {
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
