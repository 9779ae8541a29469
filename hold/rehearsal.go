package hold

import (
	"cmp"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/reason"
)

// Holds about rehearsals. A missing rehearsal may be accepted by name; one that is named
// and is not of this promotion may not.
const (
	RehearsalMissing  = "rehearsal_missing"
	RehearsalOutdated = "rehearsal_outdated"
)

// RehearsalMaxAge is how old a rehearsal may be where nobody says.
const RehearsalMaxAge = 24 * time.Hour

// Rehearsed is the result of a rehearsal, as far as a promotion depends on it.
type Rehearsed struct {
	Digest     authority.Digest // of the result's text
	Passed     bool
	FinishedAt time.Time
	Program    string // program and version that rehearsed
	GoalID     string
	Kind       authority.Kind // of the source
	Identity   authority.Identity
	Cursor     authority.Cursor // where the source stood
	Revision   authority.Revision
	Targets    []authority.Kind
}

// Demand is what a promotion asks to be tried beforehand.
type Demand struct {
	// Rehearsed is the result of a rehearsal that was named, nil for none; File is how it was named.
	Rehearsed *Rehearsed
	File      string
	// Required holds a promotion without one whatever its target, and nobody may accept
	// that. Into a database server one is asked for anyway.
	Required bool
	// MaxAge is how old the rehearsal may be; zero is RehearsalMaxAge.
	MaxAge time.Duration
	// Qualified is the result of qualify that was named, nil for none.
	Qualified *Qualified
}

// Arguments are what of the demand belongs to a command's content.
func (d Demand) Arguments() map[string]string {
	a := d.Limits(map[string]string{})
	if d.Required {
		a["require_rehearsal"] = "true"
	}
	if d.MaxAge != 0 {
		a["rehearsal_max_age"] = d.MaxAge.String()
	}
	return a
}

// Limits adds what was named to what a plan binds.
func (d Demand) Limits(limits map[string]string) map[string]string {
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

// Line is the demand as a command line names it.
func (d Demand) Line() []string {
	var args []string
	if d.File != "" {
		args = append(args, "--rehearsal", d.File)
	}
	if d.Required {
		args = append(args, "--require-rehearsal")
	}
	if d.MaxAge != 0 {
		args = append(args, "--rehearsal-max-age", d.MaxAge.String())
	}
	if d.Qualified != nil {
		args = append(args, "--qualification", d.Qualified.File)
	}
	return args
}

// OfPromotion reports whether no other command asks for what a kind of hold stands for.
func OfPromotion(code string) bool { return reason.Of(code).OfPromotion }

// Promotion is what is about to be done.
type Promotion struct {
	GoalID   string
	From, To authority.Kind
	Identity authority.Identity // of the source
	Cursor   authority.Cursor   // where the source ends
	Program  string
	At       time.Time
}

// Holds are what stands against a promotion for want of a rehearsal of it, or of a qualification. Whether the
// source has the revision that was rehearsed where it was is asked last: that reads a store.
func (d Demand) Holds(p Promotion, inSourceHistory func(*Rehearsed) (bool, error)) ([]Hold, error) {
	holds, err := d.rehearsalHolds(p, inSourceHistory)
	return append(holds, d.qualificationHolds(p)...), err
}

func (d Demand) rehearsalHolds(p Promotion, inSourceHistory func(*Rehearsed) (bool, error)) ([]Hold, error) {
	if d.Rehearsed == nil {
		if !d.Required && p.To != authority.KindPostgreSQL {
			return nil, nil
		}
		return []Hold{{Code: RehearsalMissing, Record: string(p.To), Acceptable: !d.Required,
			Detail: "this promotion has no rehearsal; run rehearse, then give its result with --rehearsal"}}, nil
	}
	outdated := d.whyOutdated(p)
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
	return []Hold{{Code: RehearsalOutdated, Record: outdated, Detail: outdatedDetails[outdated] + "; rehearse again"}}, nil
}

// outdatedDetails say what a rehearsal is not.
var outdatedDetails = map[string]string{
	"not_passed":      "the rehearsal did not pass",
	"another_goal":    "the rehearsal was of another goal",
	"another_source":  "the rehearsal used another source store",
	"another_target":  "the rehearsal used another kind of target",
	"another_program": "the rehearsal was made by another build of this program",
	"too_old":         "the rehearsal is too old",
	"not_yet":         "the rehearsal ends in the future: a clock is wrong",
	"another_history": "the source's history does not contain the commit that was rehearsed",
}

// whyOutdated says why a rehearsal is not one of this plan, as far as it can be told without
// reading the source; empty for one that is.
func (d Demand) whyOutdated(p Promotion) string {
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
