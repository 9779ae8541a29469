// Package loopx finds and runs the installed LoopX, and has a table of the stores and formats that each release
// supports.
//
// It decides which LoopX and Node.js agents run, how long LoopX may take, and whether it is slow or broken.
package loopx

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Release is a LoopX version as LoopX prints it, such as "1.2.4".
type Release string

// Newest is the newest release that has been tested. Later ones are assumed to keep its capabilities, except as the
// table of releases says, until a trial on a copy shows otherwise.
const Newest Release = "2.4.10"

// releaseRange is the releases from since up to, but not including, until.
type releaseRange struct{ since, until Release }

// The table of releases. docs/loopx-releases.md shows it by release, and the matrix in package interop tests it
// against the released packages.
var (
	writesLegacy = releaseRange{until: "2.0.0"}
	readsLegacy  = releaseRange{until: "2.2.0"}
	obeysFence   = releaseRange{since: "1.0.0"}
	obeysFreeze  = releaseRange{since: "1.0.4"}
	// Earlier releases open the store, but their commands reject its answers.
	usesPostgreSQL = releaseRange{since: "2.0.0"}
	storeLeases    = releaseRange{since: "1.1.0"}
	namesLockHost  = releaseRange{since: "1.2.0"}
	replaysCommits = releaseRange{since: "1.2.2"}
	shortensState  = releaseRange{since: "2.3.0"}
	// What makes quota should-run refuse a turn.
	needsStateFile = releaseRange{since: "2.0.0"}
	needsWholeRuns = releaseRange{since: "0.5.4"}
	limitsRequests = releaseRange{since: "2.0.0", until: "2.2.0"}

	journalReleases = map[authority.Format]releaseRange{
		authority.FormatFileV0: {since: "1.0.0", until: "1.2.1"},
		authority.FormatFileV1: {since: "1.2.1"},
	}
	selectorSince = map[authority.Kind]Release{
		authority.KindSQLite:     "1.0.4",
		authority.KindPostgreSQL: "1.0.4",
		authority.KindFile:       "1.2.2",
	}
	fenceSince = map[string]Release{
		fence.WriterFenceSchema:     "1.0.0",
		fence.NewGoalFenceSchema:    "1.3.0",
		fence.ColdImportFenceSchema: "1.4.0",
	}
	// The Todo fields that 1.0.0 did not have.
	todoFieldSince = map[string]Release{
		"completion_validation_sha256":           "1.0.2",
		"completion_validation_revision":         "1.2.0",
		"completion_validation_revision_history": "1.2.0",
		"completion_result":                      "1.2.0",
		"completion_receipt_id":                  "1.3.0",
		"material_change_scope":                  "2.4.0",
		"material_change_scope_generations":      "2.4.0",
		"created_at":                             "2.4.2",
		"supervise_recommendation":               "2.4.10",
	}
	// The last patch release of each series.
	testedSeries = []Release{"1.0.5", "1.1.0", "1.2.4", "1.3.1", "1.4.2", "2.0.0", "2.1.1", "2.2.0", "2.3.0", Newest}
)

// numbers returns the major, minor and patch numbers. A suffix such as "rc1" is ignored.
func (r Release) numbers() []int {
	plain := string(r)
	if end := strings.IndexFunc(plain, func(c rune) bool { return c != '.' && (c < '0' || c > '9') }); end >= 0 {
		plain = plain[:end]
	}
	numbers := make([]int, 3)
	for i, part := range strings.Split(plain, ".") {
		if n, err := strconv.Atoi(part); err == nil && i < len(numbers) {
			numbers[i] = n
		}
	}
	return numbers
}

func (r Release) before(other Release) bool { return slices.Compare(r.numbers(), other.numbers()) < 0 }

func (r Release) inRange(s releaseRange) bool {
	return !r.before(s.since) && (s.until == "" || r.before(s.until))
}

// Known reports whether the table of releases was tested with this release, so that it needs no trial on a copy.
func (r Release) Known() bool {
	return r.isInTestedSeries() || r.isFinal() && r.numbers()[0] == 0
}

// Untested says why a release that is not Known gets a trial.
func (r Release) Untested() string { return "LoopX " + string(r) + " is not a known release" }

// isFinal is false for pre-releases and development builds.
func (r Release) isFinal() bool {
	n := r.numbers()
	return string(r) == fmt.Sprintf("%d.%d.%d", n[0], n[1], n[2])
}

func (r Release) isInTestedSeries() bool {
	return r.isFinal() && slices.ContainsFunc(testedSeries, func(last Release) bool {
		return slices.Equal(r.numbers()[:2], last.numbers()[:2]) && !last.before(r)
	})
}

// IgnoresSelector reports whether the release can write to a frozen Goal.
func (r Release) IgnoresSelector() bool { return !r.inRange(obeysFreeze) }

// WritesLegacy reports whether the release writes to a Goal in Markdown files.
func (r Release) WritesLegacy() bool { return r.inRange(writesLegacy) }

// ReadsLegacy reports whether the release lists a Goal in Markdown files.
func (r Release) ReadsLegacy() bool { return r.inRange(readsLegacy) }

// NamesHostInLocks reports whether the release writes its host name into a lock's record.
func (r Release) NamesHostInLocks() bool { return r.inRange(namesLockHost) }

// ReplaysCommits reports whether the release's journal and SQLite stores answer a repeated commit with its first result.
func (r Release) ReplaysCommits() bool { return r.inRange(replaysCommits) }

// NeedsStateFile reports whether the release gives no turn on a Goal in a store whose state file is missing.
func (r Release) NeedsStateFile() bool { return r.inRange(needsStateFile) }

// NeedsWholeRunHistory reports whether the release gives no turn if a line of the run history is not valid JSON.
func (r Release) NeedsWholeRunHistory() bool { return r.inRange(needsWholeRuns) }

// LimitsRequests reports whether the release has the limit of hold.PlanningLimit.
func (r Release) LimitsRequests() bool { return r.inRange(limitsRequests) }

// ShortensStateFile reports whether the release writes, and accepts, a state file that leaves out parts of the Todos.
func (r Release) ShortensStateFile() bool { return r.inRange(shortensState) }

// SetsCreationTime reports whether the release gives each new Todo the field created_at.
func (r Release) SetsCreationTime() bool {
	since, isKnown := todoFieldSince["created_at"]
	return isKnown && !r.before(since)
}

// NeedsOldestFormats reports whether the release cannot read the writer fence
// or the field list that LoopX's own import writes.
func (r Release) NeedsOldestFormats() bool { return r.before(fenceSince[fence.ColdImportFenceSchema]) }

// Journal is the one journal format that the release opens, or "" for none.
func (r Release) Journal() authority.Format {
	for format, readers := range journalReleases {
		if r.inRange(readers) {
			return format
		}
	}
	return ""
}

// DescribeExcludedReleases says which releases cannot read a journal that a rollback rewrites in this layout, and
// how to return to one of them.
func DescribeExcludedReleases(l Layout) string {
	readers := journalReleases[l.Format]
	if readers.until != "" {
		return "LoopX " + string(readers.until) + " and later cannot read it"
	}
	excluded := "LoopX before " + string(readers.since) + " cannot read it"
	l.Format = authority.FormatFileV0
	if oldest := l.oldestRelease(); oldest.Journal() == l.Format && oldest.Problem(l) == nil {
		return excluded + ", so to return to such a release (" + string(oldest) + " at least), install that first"
	}
	return excluded + " in either format, so only `cutover --to markdown` leads back to such a release"
}

// Layout is how a Goal is stored. Members that are left empty are not checked.
type Layout struct {
	Kind     authority.Kind
	Format   authority.Format // of a journal
	Selected bool             // a selector names the store
	Fence    string           // schema of the writer fence
	Fields   []string         // the Todo fields that the head declares
}

// Problem is why a release cannot work on a Goal, with the remedy.
type Problem struct{ Code, Detail string }

// Reason codes.
const (
	TooOld          = "loopx_too_old"
	JournalOutdated = "journal_format_outdated"
	LegacyReadOnly  = reason.LegacyReadOnly
	NodeTooOld      = "node_cannot_open_sqlite"
	ShadowMoved     = "shadow_state_moved"
	TrialFailed     = "loopx_trial_failed"
	CheckFailed     = "loopx_check_failed"
	NotUsable       = "loopx_not_usable"
	HookMismatch    = "loopx_hook_mismatch"
)

// IsProblem reports whether a hold is about the installed LoopX.
func IsProblem(code string) bool { return reason.Of(code).OfLoopX }

// Problem says why the release cannot work on a Goal with that layout, or nil if it can.
func (r Release) Problem(l Layout) *Problem {
	problem := func(code, detail string) *Problem { return &Problem{code, "LoopX " + string(r) + " " + detail} }
	switch {
	case l.Kind == authority.KindLegacy && r.inRange(writesLegacy):
		return nil
	case l.Kind == authority.KindLegacy && r.ReadsLegacy():
		return problem(LegacyReadOnly, "only reads a Goal in the Markdown files; LoopX 1.4.2 or earlier can write to it")
	case l.Kind == authority.KindLegacy:
		return problem(LegacyReadOnly, "neither reads nor writes a Goal in the Markdown files; LoopX 1.4.2 or earlier can")
	case l.Format == authority.FormatFileV0 && r.Journal() == authority.FormatFileV1:
		return problem(JournalOutdated, "cannot open a journal in format v0; migrate the Goal to SQLite, or run loopx authority-archive upgrade --execute")
	}
	if unknown := unknownFields(l.Fields); len(unknown) > 0 && r.Known() {
		return problem(TooOld, "does not know the Todo field "+unknown[0]+"; upgrade to the LoopX that wrote it, which is newer than "+string(Newest))
	}
	// The first unmet requirement is the reason; the suggested release must meet all of them.
	for _, n := range l.requirements() {
		if r.before(n.since) {
			return problem(TooOld, n.limitation+"; upgrade LoopX to "+string(l.oldestRelease())+" or later")
		}
	}
	return nil
}

// oldestRelease returns the first release that meets all requirements of a layout.
func (l Layout) oldestRelease() (oldest Release) {
	for _, n := range l.requirements() {
		if oldest.before(n.since) {
			oldest = n.since
		}
	}
	return oldest
}

type requirement struct {
	since      Release
	limitation string // what earlier releases do
}

func (l Layout) requirements() []requirement {
	all := []requirement{{obeysFence.since, "has no stores and keeps writing to the Markdown files"}}
	if l.Kind != authority.KindFile {
		all = append(all, requirement{selectorSince[l.Kind], "ignores the selector and cannot open a database"})
	}
	if l.Kind == authority.KindPostgreSQL {
		all = append(all, requirement{usesPostgreSQL.since, "cannot use a Goal in PostgreSQL"})
	}
	all = append(all, requirement{journalReleases[l.Format].since, "cannot open a journal in format " + strings.TrimPrefix(string(l.Format), "file-")})
	if l.Selected {
		all = append(all, requirement{selectorSince[l.Kind], "refuses a selector that names a journal"})
	}
	for _, field := range l.Fields {
		if since, added := todoFieldSince[field]; added {
			all = append(all, requirement{since, "does not know the Todo field " + field})
		}
	}
	return append(all, requirement{storeLeases.since, "cannot take leases in a store"},
		requirement{fenceSince[l.Fence], "cannot read this Goal's writer fence, and so cannot take leases"})
}

func unknownFields(declared []string) []string {
	known := head.LegacyContract().Fields
	return slices.DeleteFunc(slices.Clone(declared), func(field string) bool { return slices.Contains(known, field) })
}
