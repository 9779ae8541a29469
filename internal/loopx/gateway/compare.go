package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Work lists the Todos and commits that a host has in its own copy of a Goal before it joins. It contains no Todo text.
type Work struct {
	Todos   []string `json:"todo_ids,omitempty"`
	Commits []Mark   `json:"commits,omitempty"`
}

// Mark identifies a commit by its cursor and its OperationMark.
type Mark struct {
	Cursor    authority.Cursor `json:"cursor"`
	Operation string           `json:"mark"`
}

// The limits of a compare request: its size, and its number of commits, each of which costs the service a read.
const (
	maxWork        = 1 << 20
	maxWorkCommits = 4
)

// missingFrom returns the part of the work that a store does not have.
func (w Work) missingFrom(ctx context.Context, store storeReader) (lacked Work, err error) {
	head, err := store.Load(ctx)
	if err != nil {
		return lacked, err
	}
	todos := recordsByTodoID(head.Projection, "todos")
	for _, id := range w.Todos {
		if todos[id] == nil {
			lacked.Todos = append(lacked.Todos, id)
		}
	}
	for _, commit := range w.Commits {
		var page authority.Page
		if commit.Cursor > 0 && commit.Cursor <= head.Cursor {
			if page, err = store.Scan(ctx, commit.Cursor-1, 1); err != nil {
				return lacked, err
			}
		}
		if len(page.Transactions) == 0 || OperationMark(page.Transactions[0].OperationID) != commit.Operation {
			lacked.Commits = append(lacked.Commits, commit)
		}
	}
	return lacked, nil
}

// answerCompare tells an invited host which of its Todos and commits the served Goal lacks.
func (g *servedGoal) answerCompare(ctx context.Context, body io.Reader, out io.Writer) error {
	var asked struct {
		Work Work `json:"work"`
	}
	if json.NewDecoder(io.LimitReader(body, maxWork)).Decode(&asked) != nil || len(asked.Work.Commits) > maxWorkCommits {
		return failedCallError("gateway_request_invalid", "the request is not a list of Todos and commits, or a list that is too long")
	}
	lacked, err := asked.Work.missingFrom(ctx, g)
	if err != nil {
		return err
	}
	text, err := json.Marshal(lacked)
	if err != nil {
		return err
	}
	return dropConnectionOnSendError(send(out, newReply("compared").raw("lacked", text)))
}

// Lacks returns the part of the work that the service's Goal does not have, and leaves the
// invitation valid. It fails with errors.ErrUnsupported if the service is of release 0.4.0, or if the request exceeds
// maxWork or maxWorkCommits. In both cases join then compares with its token; see Link.Lacks.
func (i Invitation) Lacks(ctx context.Context, w Work) (lacked Work, err error) {
	text, err := json.Marshal(w)
	if err != nil {
		return lacked, err
	}
	answer, err := i.client(endpointCompare).call(ctx, object("{").raw("work", text), "compared")
	if err != nil {
		return lacked, mapUnsupportedError(err)
	}
	return lacked, json.Unmarshal(answer["lacked"], &lacked)
}

// Lacks is Invitation.Lacks for a host that has its token. It works with every release of the service.
func (l Link) Lacks(ctx context.Context, w Work) (Work, error) {
	return w.missingFrom(ctx, l.client(endpointCall))
}

// mapUnsupportedError returns errors.ErrUnsupported for the error with which a service of 0.4.0 refuses an unknown
// endpoint.
func mapUnsupportedError(err error) error {
	if _, reason := authority.ReasonOf(err); reason == "gateway_request_invalid" {
		return errors.ErrUnsupported
	}
	return err
}
