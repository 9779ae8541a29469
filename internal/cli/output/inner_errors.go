package output

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// describeInnerErrors returns what the errors behind a refusal add to its sentence: a path, a place in a store, or
// the message of the system, a server or another program. With details it returns their whole text.
func describeInnerErrors(r *failure.Refusal, details bool) (lines []string) {
	if details && r.Err != nil {
		return []string{r.Err.Error()}
	}
	for _, fact := range listErrorFacts(r.Err) {
		if !strings.Contains(r.Sentence+strings.Join(lines, "\n"), fact) {
			lines = append(lines, fact)
		}
	}
	return lines
}

func listErrorFacts(err error) (facts []string) {
	switch e := err.(type) { //nolint:errorlint // each link of the chain is examined in turn
	case nil, *lockfile.BusyError:
		return nil
	case *coordination.Refusal:
		return slices.DeleteFunc([]string{e.Detail}, func(detail string) bool { return detail == "" })
	case *failure.Refusal:
		return append([]string{e.Sentence}, listErrorFacts(e.Err)...)
	case *authority.Error:
		return listStoreErrorFacts(e)
	case *commitdiff.EditedError:
		return append(listErrorFacts(errors.Unwrap(e)), "in the field "+human.Clean(e.Field))
	case *fs.PathError:
		return []string{e.Path + ": " + e.Err.Error()}
	case *os.LinkError:
		return []string{e.New + ": " + e.Err.Error()}
	case interface{ Unwrap() []error }:
		for _, joined := range e.Unwrap() {
			facts = append(facts, listErrorFacts(joined)...)
		}
		return facts
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	_, wrapsStore := errors.AsType[*authority.Error](err)
	_, wrapsPath := errors.AsType[*fs.PathError](err)
	if wrapsStore || wrapsPath {
		return listErrorFacts(errors.Unwrap(err))
	}
	return []string{err.Error()}
}

// listStoreErrorFacts omits the store's own message if the cause is known, since that is one of LoopX's few fixed texts.
func listStoreErrorFacts(e *authority.Error) []string {
	cause := diagnosis.Of(e)
	if cause.Condition != "" {
		return []string{cause.What, strings.ReplaceAll(e.Err.Error(), ": "+cause.Error(), "")}
	}
	if _, hasPath := errors.AsType[*fs.PathError](e); cause.What != "" && !hasPath { // the driver only adds the statement that failed
		return []string{cause.What}
	}
	var facts []string
	isLocatedDamage := diagnosis.IsDamaged(e) && (e.Cursor != 0 || e.Err != nil)
	if cause.What == "" && !isLocatedDamage {
		facts = append(facts, e.Detail)
	}
	if e.Cursor != 0 {
		facts = append(facts, "at commit "+e.Cursor.String())
	}
	if e.OperationID != "" {
		facts = append(facts, "in operation "+human.Clean(e.OperationID))
	}
	return append(facts, listErrorFacts(e.Err)...)
}
