package transfer

import (
	"bytes"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
)

// An outcome is what a restore does with one part of a Goal.
type outcome uint8

const (
	missing    outcome = iota // this host lacks the part, and gets the backup's version
	removed                   // only this host has the part, and restoring a hand-over quarantines it
	replaced                  // this host's version is quarantined and replaced
	kept                      // this host's version stays, although it lacks something in the backup's
	extended                  // this host's version stays, and contains all of the backup's
	obstructed                // a link or a folder blocks the path of the backup's file
)

// ageEvidence says whether this host's version of a part is older than the backup's, and why. The zero value means
// that there is no evidence.
type ageEvidence struct {
	older  bool
	reason string
}

// partVersions holds this host's version of a part and the other version, which is usually the backup's.
type partVersions struct {
	part string // the kind of part, as named in messages
	name string // the part's name in --take
	// here and other are the texts that are compared and shown as a diff. Both are nil if the part is not text.
	here, other []byte
	// equal says that the versions have the same bytes, apart from line endings and what a restore rewrites.
	equal bool
	// absent says that this host has no version, or only an empty one or a stub.
	absent bool
	// remark describes a difference that the texts do not show.
	remark string
	// evidence finds out which version is older. It may be nil, and is called only if nothing else decides.
	evidence func() ageEvidence
	// hostContains and backupContains say that this version has all lines of the other, in order.
	hostContains, backupContains bool
	// isLog marks a file to which programs only append.
	isLog bool
}

// compareTexts compares the two versions of a part that is text.
func compareTexts(part, name string, here, theirs []byte) partVersions {
	v := partVersions{part: part, name: name, here: unixLineEnds(here), other: unixLineEnds(theirs)}
	if v.equal = bytes.Equal(v.here, v.other); !v.equal {
		v.hostContains, v.backupContains = containsLines(v.here, v.other), containsLines(v.other, v.here)
	}
	return v
}

func unixLineEnds(text []byte) []byte { return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")) }

// containsLines reports whether whole has each line of some, in the same order.
func containsLines(whole, some []byte) bool {
	for line := range bytes.Lines(whole) {
		if rest, is := bytes.CutPrefix(some, line); is && (len(rest) == 0 || bytes.HasSuffix(line, []byte("\n"))) {
			some = rest
		}
	}
	return len(some) == 0
}

// isBlank reports whether a text has only white space and NULs, as after a shell redirection or a power loss.
func isBlank(text []byte) bool { return len(bytes.Trim(text, "\x00\t\r\n ")) == 0 }

// chooseVersion chooses between the versions of a part and records any difference. It reports whether the other
// version is to be written.
func (x *restore) chooseVersion(v partVersions) (take bool) {
	source := x.choices.sourceOf(v.name)
	if v.equal {
		return false
	}
	o, why := x.decideOutcome(v, source)
	x.recordOutcome(v, o, why)
	return o == missing || o == replaced
}

// decideOutcome holds all rules for choosing a version. No common ancestor is known, so this host's version stays
// unless the user chooses otherwise or there is evidence that it is older.
func (x *restore) decideOutcome(v partVersions, source string) (_ outcome, why string) {
	switch {
	case v.absent:
		return missing, ""
	case source == takeHost:
		return kept, "--take says so"
	case source == takeBackup:
		return replaced, "--take says so"
	case source != "":
		return replaced, "--take asks for the version that " + source + " quarantined"
	case x.isHandOver():
		return replaced, "the file is a hand-over"
	}
	var a ageEvidence
	if v.evidence != nil {
		a = v.evidence()
	}
	switch {
	case v.hostContains && !a.older:
		return extended, "it has all of the backup's"
	case x.isRepeatedRestore(): // the user may have chosen this version since
		return kept, "this file was restored here before"
	case a.older:
		return replaced, a.reason
	case a.reason != "":
		return kept, a.reason
	// Where the Goal has run, a line that only the backup has may be a permission that the owner has withdrawn.
	case v.backupContains && (v.isLog || !wasUsedOnThisHost(x.f)):
		return replaced, "the backup's has all of it"
	case x.here.unrelatedStore:
		return replaced, "it belongs to the other Goal of this id"
	}
	return kept, "nothing shows which is later"
}

// isHandOver reports whether the file is restored as a hand-over, that is, as the Goal's latest state. A hand-over
// file counts as an ordinary backup if this host has restored it before, has later commits, has the Goal open in a
// server, or wrote the file itself and has since got the Goal back.
func (x *restore) isHandOver() bool {
	return x.file.HandOver && !x.here.hasLaterCommits && x.here.server == nil && x.earlierRestore == nil && !x.isOwnHandOver
}

// isOwnEndedHandOver reports whether this host once handed over the backup's store, and has the Goal again.
func (x *restore) isOwnEndedHandOver() bool {
	return x.here.handedOver == nil && slices.ContainsFunc(transferlog.History(x.f.Folder), func(r *transferlog.Record) bool {
		return r.Command == CommandExport && r.Store.Identity == x.history.Identity
	})
}

// isRepeatedRestore reports whether this host keeps its store, and has restored the same file before.
func (x *restore) isRepeatedRestore() bool { return x.keepsStore && x.earlierRestore != nil }

// difference is a part in which this host and the backup differ.
type difference struct {
	name    string
	outcome outcome
	reason  string
	diff    []string
}

// shownDiffs limits the number of diffs in a preview. Parts beyond the limit are still named.
const shownDiffs = 20

func (x *restore) recordOutcome(v partVersions, o outcome, why string) {
	if (o == missing || o == replaced) && !slices.Contains(x.restoredKinds, v.part) {
		x.restoredKinds = append(x.restoredKinds, v.part)
	}
	if o == missing {
		return
	}
	d := difference{name: v.name, outcome: o, reason: why}
	if x.diffCount < shownDiffs && o != removed && o != obstructed {
		x.diffCount, d.diff = x.diffCount+1, formatDiff(v)
	}
	x.differences = append(x.differences, d)
}

// recordMissingPart records that a part is restored of which this host has no version.
func (x *restore) recordMissingPart(part string) {
	x.recordOutcome(partVersions{part: part}, missing, "")
}

// partNamesWithOutcome lists the parts that have one of the outcomes.
func (x *restore) partNamesWithOutcome(outcomes ...outcome) (names []string) {
	for _, d := range x.differences {
		if slices.Contains(outcomes, d.outcome) {
			names = append(names, d.name)
		}
	}
	return names
}
