package workload

import (
	"iter"
	"math/rand/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// PastOperation returns the operation id of transaction n of [Past], for n of at least 2.
func PastOperation(n authority.Cursor) string { return "past-" + n.String() }

const longestPastNote = 48

// Past quickly generates a long history for a bulk load: the commit of Begin, and then one new note in each
// transaction, for one Todo after another. A crew can continue from it. The notes are short, so that the
// projection keeps its size.
func Past(goal string, size Size, transactions int) (iter.Seq[authority.Row], error) {
	first, err := Projection(goal, size)
	if err != nil {
		return nil, err
	}
	return func(yield func(authority.Row) bool) {
		random := rand.New(rand.NewPCG(uint64(size.Bytes), uint64(size.Active)))
		h := head.Of(first)
		row := authority.Row{Transaction: authority.Transaction{Cursor: 1, OperationID: beginOperationID, Events: []byte("[]"), Receipts: []byte("[]"), Projection: first},
			StateDigest: authority.DigestOf(first)}
		for yield(row) && int(row.Cursor) < transactions {
			next := row.Cursor + 1
			request := setNote(h, PastOperation(next), h.Todos[int(next)%len(h.Todos)].TodoID, randomWords(random, 1+random.IntN(longestPastNote)))
			row = authority.Row{Transaction: authority.Transaction{Cursor: next, OperationID: request.OperationID, Events: request.Events,
				Receipts: request.Receipts, Projection: request.Projection}, StateDigest: authority.DigestOf(request.Projection)}
		}
	}, nil
}

// Note returns a commit that gives the first Todo a new note of the given size. It is for measuring a store
// without the rules of package coordination.
func Note(from authority.Head, operation string, bytes int) authority.CommitRequest {
	h := head.Of(from.Projection)
	r := setNote(h, operation, h.Todos[0].TodoID, randomWords(rand.New(rand.NewPCG(uint64(from.Cursor), uint64(bytes))), bytes))
	r.Expected = from.Revision
	return r
}

// setNote sets a Todo's note in h, and returns the commit for that change.
func setNote(h head.Head, operation, todo, text string) authority.CommitRequest {
	record := h.Todos.Of(todo)
	record.SetText("note", text)
	h.Todos.Put(todo, record.Spell())
	body := canonical.Map{"goal_id": h.Members["goal_id"], "targets": canonical.ListOfTexts([]string{"todo:" + todo})}
	body.SetText("operation_id", operation)
	body.SetText("schema_version", "loopx_coordination_projection_mutation_event_v0")
	r := authority.CommitRequest{OperationID: operation, Projection: h.Spell(), Events: canonical.List(body.Spell())}
	body.SetText("schema_version", "loopx_coordination_projection_mutation_receipt_v0")
	r.Receipts = canonical.List(body.Spell())
	return r
}
