package findings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/parity"
)

func differs(by, check, arms string, differences ...parity.Difference) evidence.CheckVerdict {
	return evidence.CheckVerdict{By: by, Check: check, Arms: strings.Fields(arms), Outcome: parity.Differs, Total: uint64(len(differences)), Differences: differences}
}

func TestCauses(t *testing.T) {
	owner := func(arm, field string) parity.Difference {
		return parity.Difference{Code: "loopx_differs", Arm: arm, TodoID: "todo_1", Field: field, Values: map[string]string{"expected": "ana", "loopx": "ben"}}
	}
	readers := []evidence.CheckVerdict{
		differs("loopx", "loopx_leases", "sqlite file", owner("", "task-lease inspect: lease.owner")),
		differs("loopx", "loopx_status", "sqlite file", owner("", "status: todos[0].claimed_by"), owner("", "status: leases[0].owner")),
	}
	inStore := owner("sqlite", "loadAuthority: head.leases[todo_1].owner")
	inStore.Cursor, inStore.Readable = 7, map[string]string{"loopx": `"ben"`}
	rows := parity.Difference{Code: "row_differs", Arm: "file", Cursor: 9, OperationID: "op", Field: "events[0].text", Values: map[string]string{"file": strings.Repeat("a", 64), "sqlite": "absent"}}
	accepted := differs("parity", "head", "sqlite file", rows)
	accepted.Accepted = 1

	for name, c := range map[string]struct {
		verdicts []evidence.CheckVerdict
		want     string
	}{
		"two arms are both named": {readers, "[{arms sqlite and journal disagree in check loopx_leases, run with the commands of LoopX 2.1.1 [[Todo todo_1] " +
			"[field task-lease inspect: lease.owner] [sqlite ana] [journal ben] [at fault LoopX: one of its commands gave a wrong answer] [also 2 more differences, probably of this cause, in loopx_status]]}]"},
		"store code explains the commands": {append(readers[:2:2], differs("loopx", "loopx_store_reads", "sqlite", inStore)),
			"[{arm sqlite failed check loopx_store_reads, run with the store code of LoopX 2.1.1 [[commit 7] [Todo todo_1] " +
				`[field loadAuthority: head.leases[todo_1].owner] [expected ana] [LoopX "ben"] [at fault LoopX: its store code breaks the store contract] [also 3 more differences, probably of this cause, in loopx_leases, loopx_status]]}]`},
		"another cause stays": {[]evidence.CheckVerdict{readers[0], differs("parity", "scans", "sqlite file postgresql", rows)},
			"[{arm journal failed check scans, run with loopx-migrate [[kind row differs] [commit 9, operation op] [field events[0].text] [journal SHA-256 aaaaaaaaaaaa] [sqlite absent] " +
				"[at fault the store of arm journal, as loopx-migrate writes and reads it]]} " +
				"{arms sqlite and journal disagree in check loopx_leases, run with the commands of LoopX 2.1.1 [[Todo todo_1] [field task-lease inspect: lease.owner] [sqlite ana] [journal ben] " +
				"[at fault LoopX: one of its commands gave a wrong answer]]}]"},
		"an accepted difference is none": {[]evidence.CheckVerdict{accepted}, "[]"},
	} {
		if got := fmt.Sprint(Causes(&evidence.Rehearsal{Verdicts: c.verdicts, Environment: evidence.Environment{LoopX: "2.1.1"}})); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}
