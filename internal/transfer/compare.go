package transfer

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/screen"
)

// An outcome is what a restore does with one part of a Goal.
type outcome uint8

const (
	equal      outcome = iota
	missing            // this host lacks it, and takes the backup's
	behind             // this host has an earlier version, and takes the backup's
	handedOver         // the versions differ, and the file is a hand-over
	ahead              // this host's version is the later one, and stays
	conflict           // both have changed, and this host's stays
)

func (o outcome) takesBackup() bool { return o == missing || o == behind || o == handedOver }

// age is what is known of this host's version of a part, apart from its content.
type age uint8

const (
	ageUnknown age = iota
	olderThanBackup
	newerThanBackup
)

// difference is what each version of a part has alone.
type difference struct{ here, backup []string }

// diff compares lines regardless of their order.
func diff(here, backup []string) difference {
	return difference{without(here, backup), without(backup, here)}
}

func without(lines, others []string) []string {
	count := map[string]int{}
	for _, line := range others {
		count[line]++
	}
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		count[line]--
		return count[line] >= 0
	})
}

// decide judges a part that both sides have. No common ancestor is known, so a version counts as
// behind only if the backup has all of it, or if it is known to be the older one.
func decide(d difference, a age, isHandOver bool) outcome {
	switch {
	case len(d.here)+len(d.backup) == 0:
		return equal
	case isHandOver:
		return handedOver
	case a == newerThanBackup:
		return ahead
	case a == olderThanBackup, len(d.here) == 0:
		return behind
	case len(d.backup) == 0:
		return ahead
	}
	return conflict
}

// finding is a part in which this host and the backup differ.
type finding struct {
	part, file string // file is empty unless the part is a folder
	outcome    outcome
	difference
}

// shownFindings bounds the differences that a preview shows.
const shownFindings = 12

// found records how a part was judged, and reports whether the backup's version is taken.
func (x *restore) found(part string, o outcome, d difference) bool {
	return x.record(finding{part: part, outcome: o, difference: d})
}

func (x *restore) record(f finding) bool {
	if f.outcome == equal {
		return false
	}
	if judged := (judgement{f.part, f.outcome}); !slices.Contains(x.judged, judged) {
		x.judged = append(x.judged, judged)
	}
	if f.outcome != missing {
		if x.differing++; x.differing <= shownFindings {
			x.findings = append(x.findings, f)
		}
	}
	return f.outcome.takesBackup()
}

// judgement is the outcome of a part, or of some of its files.
type judgement struct {
	part    string
	outcome outcome
}

// partsWith names the parts that have one of the outcomes.
func (x *restore) partsWith(outcomes ...outcome) (names []string) {
	for _, j := range x.judged {
		if slices.Contains(outcomes, j.outcome) && !slices.Contains(names, j.part) {
			names = append(names, j.part)
		}
	}
	return names
}

func (x *restore) restoredParts() []string { return x.partsWith(missing, behind, handedOver) }

// noteDifferences shows each part that both sides have in different versions.
func (x *restore) noteDifferences() {
	results := map[outcome]string{behind: "this host's is behind, and is replaced", handedOver: "the hand-over's replaces this host's",
		ahead: "this host's is the later one, and stays", conflict: "both have changed; this host's stays"}
	for _, f := range x.findings {
		x.note("Differs", strings.TrimSuffix(f.part+", "+f.file, ", ")+": "+results[f.outcome])
		x.noteLines("Only here", f.here)
		x.noteLines("In backup", f.backup)
	}
	if x.differing > shownFindings {
		x.note("Differs", "and "+screen.Count(x.differing-shownFindings, "other file"))
	}
}

func (x *restore) noteLines(label string, lines []string) {
	const most, width = 10, 200
	for _, line := range lines[:min(len(lines), most)] {
		if runes := []rune(line); len(runes) > width {
			line = string(runes[:width]) + "..."
		}
		x.note(label, line)
	}
	if len(lines) > most {
		x.note(label, "and "+screen.Count(len(lines)-most, "more line"))
	}
}

// textLines returns the lines that are not blank, without the white space that git or an editor may change.
func textLines(text []byte) (lines []string) {
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}
