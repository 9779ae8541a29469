package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// Size is the size at which a workload keeps the head.
type Size struct {
	Bytes   int // of the projection
	Active  int // Todos that are not archived; 0 means as many as fit, at most 1,000
	Payload int // the longest note of an update, in bytes; 0 means 4,096
}

// Estimated sizes of the parts of a projection, in bytes.
const (
	headOverheadBytes = 2400 // everything but the records, mainly the field list
	recordBytes       = 420  // a Todo with a short text, and its last lease
	emptyTodoBytes    = 240  // a Todo without a text
)

// Room returns the size with its defaults filled in.
func (s Size) Room() Size {
	if s.Active <= 0 {
		s.Active = min(max((s.Bytes-headOverheadBytes)/recordBytes, 4), 1000)
	}
	if s.Payload <= 0 {
		s.Payload = 4096
	}
	return s
}

const beginOperationID = "workload-begin"

// Begin creates the Goal in an empty store, with one commit of unclaimed Todos in a projection of
// size.Bytes. It does nothing if the store already has that commit. It fails if the Todos do not fit into
// that size.
func Begin(ctx context.Context, store authority.Store, goal string, size Size) error {
	_, err := store.Receipt(ctx, beginOperationID)
	if !errors.Is(err, authority.ErrMissing) {
		return err
	}
	projection, err := Projection(goal, size)
	if err != nil {
		return err
	}
	_, err = store.Commit(ctx, authority.CommitRequest{OperationID: beginOperationID, Events: []byte("[]"), Receipts: []byte("[]"), Projection: projection})
	return err
}

// Projection returns the head that Begin commits.
func Projection(goal string, size Size) (authority.Canonical, error) {
	size = size.Room()
	text := (size.Bytes-headOverheadBytes)/size.Active - emptyTodoBytes
	if text < 1 {
		return nil, fmt.Errorf("%d Todos do not fit into a projection of %d bytes", size.Active, size.Bytes)
	}
	random := rand.New(rand.NewPCG(uint64(size.Active), uint64(size.Bytes)))
	records := make([][]byte, size.Active)
	for i := range records {
		id := fmt.Sprintf("todo_%05d", i+1)
		record := canonical.Map{"done": []byte("false")}
		for key, value := range map[string]string{"schema_version": head.ItemLegacy, "todo_id": id, "role": "agent", "status": "open",
			"archive_state": "active", "source_section": "Agent Todo", "text": randomWords(random, text), "updated_at": "2026-09-01T08:00:00Z"} {
			record.SetText(key, value)
		}
		record["required_write_scopes"] = canonical.ListOfTexts([]string{"work/" + id})
		records[i] = record.Spell()
	}
	return head.New(goal, "hard_lease", canonical.List(records...), []byte("[]")), nil
}

var vocabulary = strings.Fields("crane trolley rail torque beam winch report measure replace oil inspect cable hook été спуск ☃")

// randomWords returns a random sentence of n bytes or slightly fewer.
func randomWords(random *rand.Rand, n int) string {
	var b strings.Builder
	for {
		word := vocabulary[random.IntN(len(vocabulary))]
		if b.Len()+len(word)+1 > n {
			return b.String() + "."
		}
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(word)
	}
}
