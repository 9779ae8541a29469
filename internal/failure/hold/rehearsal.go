package hold

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Codes of the holds about rehearsals. A missing rehearsal can be accepted unless one is required;
// a rehearsal that does not match the promotion cannot.
const (
	RehearsalMissing  = "rehearsal_missing"
	RehearsalOutdated = "rehearsal_outdated"
)

// RehearsalMaxAge is the default limit on the age of a rehearsal.
const RehearsalMaxAge = 24 * time.Hour

// Rehearsed is the part of a rehearsal's result that decides whether a promotion may run.
type Rehearsed struct {
	Digest     authority.Digest // of the result file's content
	Passed     bool
	FinishedAt time.Time
	Program    string // name and version of the program that ran it
	GoalID     string
	Kind       authority.Kind // of the source
	Identity   authority.Identity
	Cursor     authority.Cursor // the source's last commit at the time
	Revision   authority.Revision
	Targets    []authority.Kind
	LoopX      string // the release that checked the copies, or "" if none did
	// HandoffMode is the mode in which the copies worked, or "" if the result does not say.
	HandoffMode string
	// ServerFormat is the format of the arm in PostgreSQL, or "" if there was none.
	ServerFormat authority.Format
	// Changes say, each in a clause, what LoopX answers differently from Markdown files and from a store.
	// ChangeLabel introduces them.
	Changes     []string
	ChangeLabel string
}

// Prerequisites holds the rehearsal and the qualification that were given for a promotion, and the
// requirements on them.
type Prerequisites struct {
	// Rehearsed is the result given with --rehearsal, or nil. File is that flag's value.
	Rehearsed *Rehearsed
	File      string
	// Required means that every promotion needs a rehearsal, and that the hold for a missing one cannot be
	// accepted. Otherwise only a promotion to PostgreSQL raises that hold, and it can be accepted.
	Required bool
	// MaxAge is the limit on the rehearsal's age; zero means RehearsalMaxAge.
	MaxAge time.Duration
	// Qualified is the result given with --qualification, or nil.
	Qualified *Qualified
}

// Arguments returns the values that enter the command's fingerprint, which a retry of the operation
// must match.
func (d Prerequisites) Arguments() map[string]string {
	a := d.AddDigests(map[string]string{})
	if d.Required {
		a["require_rehearsal"] = "true"
	}
	if d.MaxAge != 0 {
		a["rehearsal_max_age"] = d.MaxAge.String()
	}
	return a
}

// AddDigests adds the digests of the rehearsal and the qualification to a plan's limits, so that the
// plan digest covers them. limits may be nil.
func (d Prerequisites) AddDigests(limits map[string]string) map[string]string {
	if limits == nil && (d.Rehearsed != nil || d.Qualified != nil) {
		limits = map[string]string{}
	}
	if d.Rehearsed != nil {
		limits["rehearsal"] = d.Rehearsed.Digest.String()
	}
	if d.Qualified != nil {
		limits["qualification"] = d.Qualified.Digest.String()
	}
	return limits
}

// Flags returns the command-line flags that express d.
func (d Prerequisites) Flags() []string {
	var args []string
	if d.File != "" {
		args = append(args, spellFileFlag("--rehearsal", d.File)...)
	}
	if d.Required {
		args = append(args, "--require-rehearsal")
	}
	if d.MaxAge != 0 {
		args = append(args, "--rehearsal-max-age", d.MaxAge.String())
	}
	if d.Qualified != nil {
		args = append(args, spellFileFlag("--qualification", d.Qualified.File)...)
	}
	return args
}

// spellFileFlag attaches a name that would otherwise be read as a flag.
func spellFileFlag(flag, file string) []string {
	if strings.HasPrefix(file, "--") {
		return []string{flag + "=" + file}
	}
	return []string{flag, file}
}

// OfPromotion reports whether only a promotion raises holds with this code.
func OfPromotion(code string) bool { return reason.Of(code).OfPromotion }

// Promotion describes the promotion that a rehearsal and a qualification are checked against.
type Promotion struct {
	GoalID   string
	From, To authority.Kind
	Identity authority.Identity // of the source
	Cursor   authority.Cursor   // the source's last commit
	Program  string
	At       time.Time
}

// Holds returns the holds for a missing or unsuitable rehearsal or qualification. The callback
// inSourceHistory reports whether the source still has the rehearsed commit. That callback reads a store, so
// Holds calls it only if the rehearsal passes every other check.
func (d Prerequisites) Holds(p Promotion, inSourceHistory func(*Rehearsed) (bool, error)) ([]Hold, error) {
	holds, err := d.rehearsalHolds(p, inSourceHistory)
	return append(holds, d.qualificationHolds(p)...), err
}

func (d Prerequisites) rehearsalHolds(p Promotion, inSourceHistory func(*Rehearsed) (bool, error)) ([]Hold, error) {
	if d.Rehearsed == nil {
		if !d.Required && p.To != authority.KindPostgreSQL {
			return nil, nil
		}
		return []Hold{{Code: RehearsalMissing, Record: string(p.To), Acceptable: !d.Required,
			Detail: "this promotion has no rehearsal"}}, nil
	}
	outdated := d.whyRehearsalIsOutdated(p)
	if outdated == "" {
		same, err := inSourceHistory(d.Rehearsed)
		if err != nil {
			return nil, err
		}
		if same {
			return nil, nil
		}
		outdated = "another_history"
	}
	return []Hold{{Code: RehearsalOutdated, Record: outdated, Detail: outdatedRehearsalDetails[outdated]}}, nil
}

// outdatedRehearsalDetails explains each reason why a rehearsal does not apply.
var outdatedRehearsalDetails = map[string]string{
	"not_passed":      "the rehearsal did not pass",
	"another_goal":    "the rehearsal used another Goal",
	"another_source":  "the rehearsal used another source store",
	"another_target":  "the rehearsal used another kind of target",
	"another_program": "the rehearsal was made by another build of this program",
	"too_old":         "the rehearsal is too old",
	"not_yet":         "the rehearsal is dated in the future: a clock is wrong",
	"another_history": "the source's history does not contain the commit that was rehearsed",
}

// whyRehearsalIsOutdated returns why the rehearsal does not apply to p, as a key of outdatedRehearsalDetails,
// or "" if it applies. It makes only the checks that need no store.
func (d Prerequisites) whyRehearsalIsOutdated(p Promotion) string {
	rehearsal, maxAge := d.Rehearsed, d.MaxAge
	maxAge = cmp.Or(maxAge, RehearsalMaxAge)
	switch now := p.At; {
	case !rehearsal.Passed:
		return "not_passed"
	case rehearsal.GoalID != p.GoalID:
		return "another_goal"
	case rehearsal.Kind != p.From || rehearsal.Identity != p.Identity:
		return "another_source"
	case !slices.Contains(rehearsal.Targets, p.To):
		return "another_target"
	case rehearsal.Program != p.Program:
		return "another_program"
	case rehearsal.FinishedAt.After(now):
		return "not_yet"
	case now.Sub(rehearsal.FinishedAt) > maxAge:
		return "too_old"
	}
	return ""
}
