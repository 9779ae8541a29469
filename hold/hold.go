package hold

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Hold is a named reason why a step may not run now.
type Hold = manifest.Hold

// Codes of holds that are asked for by name.
const (
	// RetiredWritten names a commit on a store that a promotion had retired.
	RetiredWritten = "retired_store_written"
	// WritersRunning stands until an operator attests that no writer of the legacy files runs.
	WritersRunning = "writers_not_stopped"
	// ConsumerBehind is somebody who follows the commits of a Goal, and would miss some once it has moved.
	ConsumerBehind = "consumer_behind"
	// LeaseActive is an agent at work on a Todo, where its lease cannot go with the Goal.
	LeaseActive = "lease_active"
	// Denied is a principal without a grant.
	Denied = "permission_denied"
	// LedElsewhere, NotLed, Outdated and Unsealed are what a server says of a Goal that this runtime
	// root cannot move: another root leads it, or none; the record is from before its last change; or
	// rows have no seal. An adoption accepts them.
	LedElsewhere = "led_elsewhere"
	NotLed       = "not_led"
	Outdated     = "record_outdated"
	Unsealed     = "unsealed"
	// CommitsMissing is a server that lacks commits which this host saw there.
	CommitsMissing = "commits_missing"
	// OtherCommits is a database that has other commits than this host saw there.
	OtherCommits = "other_commits"
	// IdentityRotated is a server that was given another identity than the one this root knows.
	IdentityRotated = "identity_rotated"
	// TargetRewound and CommitsLost stand against giving up commits that no other store has. Their
	// record is the cursor at which the store ends now, so that no later loss is accepted with them.
	TargetRewound = "target_rewound"
	CommitsLost   = "commits_lost"
)

// Sort brings holds into one order, so that equal holds give equal plans. Those that nobody
// may accept come first: a refusal is named after the first hold, and to accept another one
// would not lead on.
func Sort(holds []Hold) {
	slices.SortFunc(holds, func(a, b Hold) int {
		if a.Acceptable != b.Acceptable {
			return map[bool]int{true: 1, false: -1}[a.Acceptable]
		}
		return cmp.Or(strings.Compare(a.Code, b.Code), strings.Compare(a.Record, b.Record))
	})
}

// Gone says where the root that leads a Goal in a server took it, empty for a kind that nobody knows.
func Gone(to authority.Kind) string {
	switch to {
	case "":
		return ""
	case authority.KindLegacy:
		return "it went to the Markdown files of the host that owns it"
	}
	return "it went to the " + string(to) + " store of the host that owns it"
}

// Around turns what goes on around the Goal into holds.
func Around(place authority.Place, registration fence.Registration) ([]Hold, error) {
	remarks, err := fence.Around(place, registration)
	if err != nil {
		return nil, &Refusal{Kind: KindUnproved, Reason: "surroundings_unreadable",
			Sentence: "the files around the goal cannot be read", Err: err}
	}
	var holds []Hold
	for _, r := range remarks {
		holds = append(holds, Hold{Code: r.Code, Record: r.Record, Detail: r.Detail, Acceptable: r.Acceptable, Local: r.Local})
	}
	return holds, nil
}

// Head is what stands against a head: what breaks the record contract. Todos are named by id
// only. Leases are no reason: between stores they go with the head, and their holders renew and
// complete there.
func Head(projection authority.Canonical, goal string, store authority.Identity) []Hold {
	return holdsFromFindings(coordination.Findings(projection, goal, store))
}

// OpenWork are the running leases of a head, which block a rollback to Markdown files. Expired ones go with it.
func OpenWork(projection authority.Canonical, now time.Time) []Hold {
	return slices.DeleteFunc(holdsFromFindings(coordination.OpenWork(projection, now)), func(h Hold) bool { return h.Code != LeaseActive })
}

func holdsFromFindings(found []head.Finding) []Hold {
	var holds []Hold
	for _, f := range found {
		holds = append(holds, Hold{Code: f.Code, Record: f.Record, Detail: f.Detail, Acceptable: f.Acceptable})
	}
	return holds
}

// sqliteCommitLimit is the largest commit LoopX's SQLite store takes, in bytes of its
// canonical request (docs/formats.md, "Stores").
const sqliteCommitLimit = 16 << 20

// UnholdableInSQLite names what LoopX's SQLite store cannot hold exactly of one transaction.
func UnholdableInSQLite(row authority.Row) []Hold {
	var holds []Hold
	if bytes.ContainsAny([]byte(row.OperationID), "\xed") && hasLoneSurrogate(row.OperationID) {
		holds = append(holds, Hold{Code: "operation_id_not_unicode", Record: fmt.Sprintf("%q", row.OperationID), Cursor: row.Cursor,
			Detail: "a lone surrogate in an operation id cannot be stored in SQLite"})
	}
	const keys = len(`{"events":,"expected_provider_revision":"sqlite:00000000000000000000000000000000:18446744073709551615","next_projection":,"operation_id":"","receipts":}`)
	if size := keys + len(row.Events) + len(row.Projection) + len(row.Receipts) + len(row.OperationID); size > sqliteCommitLimit {
		holds = append(holds, Hold{Code: "commit_too_large", Record: row.OperationID, Cursor: row.Cursor,
			Detail: fmt.Sprintf("about %d bytes; LoopX's SQLite store takes %d", size, sqliteCommitLimit)})
	}
	return holds
}

// UnholdableInNoKV names the first transaction that has no room in a Goal's document. It is shown all
// of them in their order.
func UnholdableInNoKV(document authority.NoKVDocument) func(authority.Row) []Hold {
	return func(row authority.Row) []Hold {
		if document.Full != 0 {
			return nil // whatever follows has no room either
		}
		if document.Add(row.Transaction); document.Full == 0 {
			return nil
		}
		return []Hold{{Code: string(authority.ReasonCapacity), Record: row.OperationID, Cursor: row.Cursor,
			Detail: fmt.Sprintf("the Goal's document in NoKV is full at cursor %s: it would have %d bytes, and LoopX takes %d",
				row.Cursor, document.Length(), authority.NoKVLimit)}}
	}
}

func hasLoneSurrogate(text string) bool {
	for i := 0; i+1 < len(text); i++ {
		if text[i] == 0xED && text[i+1] >= 0xA0 {
			return true
		}
	}
	return false
}

// FirstLine is an error in one line.
func FirstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}
