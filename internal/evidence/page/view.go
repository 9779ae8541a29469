package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// view is the data of the page template. The most recent part comes first.
type view struct {
	evidence.Contents
	Style style
	Parts []part
	// Attached are the other results in a bundle that has a rehearsal and no promotion.
	Attached []evidenceRow
}

// part is the section on one migration or one rehearsal. It begins with what a reader must judge.
type part struct {
	ID    string // prefix of the ids of its HTML elements
	Title string
	Badge string
	Kind  severity // of the badge
	// Summary is one sentence; About are the facts that identify the part.
	Summary, About string

	Facts     []fact
	Evidence  []evidenceRow // of the promotion; only a migration has it
	Problems  []problem
	Refused   []problem // commands that changed nothing
	Accepted  []accepted
	Unchecked []unchecked
	Pictures  []timeline
	History   []history.Attempt // of the Goal; only a migration has it

	// Exactly one of these is set.
	Migration *migrationDetails
	Rehearsal *rehearsalDetails
}

// severity says how serious a statement is. The style sheet has a colour for each.
type severity string

const (
	good        severity = "good"
	bad         severity = "bad"
	needsReview severity = "open" // to be judged by the reader
	neutral     severity = "calm" // for information only
)

// fact is one of the key figures at the top. Href names the section with details, if there is one.
type fact struct {
	Name, Value, Note, Href string
	Kind                    severity
}

// problem is something that should not have happened.
type problem struct {
	What, Where, Note string
	Kind              severity
}

// accepted is a group of accepted holds of one kind, or an accepted difference.
type accepted struct {
	What, By, Why, Details string
	About                  []string
	isRoutine              bool // every migration of this kind has it
}

// unchecked groups the things that were not checked for the same reason.
type unchecked struct {
	What      []string
	Why       string
	isRoutine bool // an optional check, which a migration does not make by default
}

// addAcceptedHold adds a hold, grouping it with those that the same person accepted for the same reason.
func (p *part) addAcceptedHold(a accepted, about string) {
	same := func(b accepted) bool {
		return b.What == a.What && b.By == a.By && b.Why == a.Why && b.Details == a.Details
	}
	i := slices.IndexFunc(p.Accepted, same)
	if i < 0 {
		i = len(p.Accepted)
		p.Accepted = append(p.Accepted, a)
	}
	p.Accepted[i].About = append(p.Accepted[i].About, about)
}

// addUncheckedItem adds something that was not checked, grouping it by reason.
func (p *part) addUncheckedItem(what, why string) {
	i := slices.IndexFunc(p.Unchecked, func(u unchecked) bool { return u.Why == why })
	if i < 0 {
		i = len(p.Unchecked)
		p.Unchecked = append(p.Unchecked, unchecked{Why: why})
	}
	p.Unchecked[i].What = append(p.Unchecked[i].What, what)
}

// addOptionalCheck adds a check whose absence casts no doubt on a migration.
func (p *part) addOptionalCheck(what, why string) {
	p.Unchecked = append(p.Unchecked, unchecked{What: []string{what}, Why: why, isRoutine: true})
}

// maxListedNames is how many names of a long list are shown.
const maxListedNames = 3

// formatList joins names for a sentence, as in "a, b and c", and shortens a long list.
func formatList(names []string) string {
	n := len(names)
	if n > maxListedNames+1 {
		return strings.Join(names[:maxListedNames], ", ") + " and " + formatCount(uint64(n-maxListedNames)) + " more"
	}
	if n < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
}

func buildView(c evidence.Contents) (view, error) {
	c = sanitize(c)
	v := view{Contents: c, Style: style(pageStyle)}
	if c.Manifest != nil {
		v.Parts = append(v.Parts, buildMigrationSection(c))
	}
	if r := c.Rehearsal; r != nil {
		p, err := buildRehearsalSection(r)
		if err != nil {
			return v, err
		}
		p.Summary += noteOnUnusedRehearsal(c)
		v.Parts = append(v.Parts, p)
		if c.Manifest != nil && r.StartedAt.After(lastStepTime(c.Manifest)) {
			slices.Reverse(v.Parts)
		}
	}
	v.placeEvidence()
	return v, nil
}

// placeEvidence gives the table of a promotion's evidence to its migration. Before a promotion, that table would call
// missing what a rehearsal on the same page has done.
func (v *view) placeEvidence() {
	if v.Checklist == nil {
		return
	}
	if v.Rehearsal != nil && (v.Manifest == nil || v.Manifest.Promotion == nil) {
		others := slices.DeleteFunc(slices.Clone(v.Checklist.Items), func(i evidence.ChecklistItem) bool {
			return i.Evidence == "rehearsal" || i.State == "missing" && i.Unused == ""
		})
		v.Attached = buildEvidenceRows(v.Manifest, others)
	} else if i := slices.IndexFunc(v.Parts, func(p part) bool { return p.Migration != nil }); i >= 0 {
		v.Parts[i].Evidence = buildEvidenceRows(v.Manifest, v.Checklist.Items)
	}
}

// noteOnUnusedRehearsal returns a sentence if a bundle has both a promotion and a rehearsal that it did not use.
func noteOnUnusedRehearsal(c evidence.Contents) string {
	if c.Checklist == nil || c.Manifest == nil || c.Manifest.Promotion == nil {
		return ""
	}
	for _, item := range c.Checklist.Items {
		if item.Evidence == "rehearsal" && item.Unused != "" {
			return " This rehearsal is only attached: " + item.Unused + "."
		}
	}
	return ""
}

// lastStepTime returns when a migration's last step finished.
func lastStepTime(m *manifest.Manifest) time.Time { return m.LastMove().FinishedAt }

// setKeyFigures sets the four figures that each part begins with.
func (p *part) setKeyFigures(stall fact) {
	stall.Name = "Longest downtime"
	if len(p.Pictures) > 0 {
		stall.Href = "timeline"
	}
	holds, left := 0, 0
	holdsKind, leftKind := neutral, neutral
	for _, a := range p.Accepted {
		holds += len(a.About)
		if !a.isRoutine {
			holdsKind = needsReview
		}
	}
	for _, u := range p.Unchecked {
		left += len(u.What)
		if !u.isRoutine {
			leftKind = needsReview
		}
	}
	problemsKind := needsReview
	if slices.ContainsFunc(p.Problems, func(p problem) bool { return p.Kind == bad }) {
		problemsKind = bad
	}
	problems := keyFigureForCount("Problems", "problems", len(p.Problems), problemsKind)
	if len(p.Refused) > 0 {
		problems.Note = pluralize(uint64(len(p.Refused)), "refused command")
		problems.Href = cmp.Or(problems.Href, "refused")
	}
	holdsFigure := keyFigureForCount("Holds accepted", "accepted", holds, holdsKind)
	if p.Rehearsal != nil && (holds == 0 || len(p.Rehearsal.LaterHolds) > 0) {
		holdsFigure = keyFigureForCount("Holds of move and rollback", "later", len(p.Rehearsal.LaterHolds), needsReview)
	}
	p.Facts = []fact{
		stall,
		problems,
		holdsFigure,
		keyFigureForCount("Not checked", "unchecked", left, leftKind),
	}
}

// keyFigureForCount returns a key figure for n items, which has the given severity unless there are none.
func keyFigureForCount(name, href string, n int, kind severity) fact {
	if n == 0 {
		return fact{Name: name, Value: countOrNone(n), Kind: good, Note: "on record"}
	}
	return fact{Name: name, Value: countOrNone(n), Kind: kind, Href: href}
}

func countOrNone(n int) string {
	if n == 0 {
		return "none"
	}
	return formatCount(uint64(n))
}

func pluralize(n uint64, what string) string {
	if n != 1 {
		what += "s"
	}
	return formatCount(n) + " " + what
}

// formatTime formats a time in UTC, like every time on the page.
func formatTime(at time.Time) string { return at.UTC().Format("2006-01-02 15:04:05") }

// joinNonEmpty joins the texts that are not empty.
func joinNonEmpty(separator string, texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(s string) bool { return s == "" }), separator)
}

// unrefusedWrites returns a problem for each test write that the freeze did not refuse.
func unrefusedWrites(probes []evidence.NamedProbe) (went []problem) {
	for _, p := range probes {
		if !p.Refused {
			went = append(went, problem{"A write went through while the Goal was frozen", joinNonEmpty(", ", storeName(p.Arm), p.Phase),
				fmt.Sprintf("tried by %s", writerName(p.By)), bad})
		}
	}
	return went
}
