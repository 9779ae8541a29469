package rehearsal

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// countRetainedCommits returns how many commits precede the import of Markdown files in the store: those that an
// earlier rollback retained. The files have no such history, so a workload counts from the import on every arm.
func (h *workloadRunner) countRetainedCommits() authority.Cursor {
	if !h.isImported {
		return 0
	}
	return h.base - 1
}

const revisionArgument = "expected_todo_revision"

// readImportedRevisions notes the revisions that the retained history has given to the Todos for which an operation
// states one. It must run before the first operation.
func (h *workloadRunner) readImportedRevisions(ctx context.Context, w Workload) (err error) {
	h.importedRevisions = map[string]int64{}
	for _, o := range w.Operations {
		if h.countRetainedCommits() == 0 || o.arguments()[revisionArgument] == nil {
			continue
		}
		if h.importedRevisions[o.TodoID], err = h.lookUpRevision(ctx, o.TodoID); err != nil {
			return err
		}
	}
	return nil
}

// addImportedRevision returns an operation's arguments with its stated revision as the store counts it.
func (h *workloadRunner) addImportedRevision(o Operation) json.RawMessage {
	with := o.arguments()
	stated, isStated := canonical.Integer(with[revisionArgument])
	if !isStated {
		return o.With
	}
	with[revisionArgument] = fmt.Append(nil, h.importedRevisions[o.TodoID]+stated)
	return with.Spell()
}
