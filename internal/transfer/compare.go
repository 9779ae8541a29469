package transfer

import (
	"bytes"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
)

// An outcome is what a restore does with one part of a Goal.
type outcome uint8

const (
	missing    outcome = iota // this host lacks it, and takes the backup's
	removed                   // only this host has it, and a hand-over moves it to the quarantine
	replaced                  // this host's version goes to the quarantine
	kept                      // this host's version stays, and lacks something that the backup's has
	extended                  // this host's version stays, and has all of the backup's
	obstructed                // a link or a folder is in the way of the backup's file
)

// ageEvidence is what a part's own evidence says of this host's version. The zero value says nothing.
type ageEvidence struct {
	older  bool
	reason string
}

// partVersions are this host's and the backup's version of a part.
type partVersions struct {
	part string // what messages call its kind
	name string // what --take calls it
	// here and theirs are the texts that are shown and searched for each other. Both are nil if the part is no text.
	here, other []byte
	// equal means the same bytes, apart from line ends and what a restore rewrites.
	equal bool
	// absent says that this host has no version, or only an empty one or a stub.
	absent bool
	// remark describes a difference that the texts do not show.
	remark string
	// evidence may be nil. It is asked for only if nothing else decides.
	evidence func() ageEvidence
	// hostContains and backupContains say that one version has all of the other, in order.
	hostContains, backupContains bool
}

// compareTexts makes the versions of a part that is text.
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

// isBlank reports whether a file was emptied, as a redirection or a power loss leaves it.
func isBlank(text []byte) bool { return len(bytes.Trim(text, "\x00\t\r\n ")) == 0 }

// chooseVersion decides a part, records any difference, and reports whether the other version is to be written.
func (x *restore) chooseVersion(v partVersions) (take bool) {
	source := x.choices.sourceOf(v.name)
	if v.equal {
		return false
	}
	o, why := x.decideOutcome(v, source)
	x.recordOutcome(v, o, why)
	return o == missing || o == replaced
}

// decideOutcome has every rule by which one version of a part wins. No common ancestor is known, so
// without the user's word or evidence in the part itself, this host's stays.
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
	case v.backupContains:
		return replaced, "the backup's has all of it"
	case x.here.unrelatedStore:
		return replaced, "it belongs to the other Goal of this id"
	}
	return kept, "nothing shows which is later"
}

// isHandOver reports whether the Goal comes from where it has been working. A hand-over that this host
// has restored before, has worked on from, or wrote before the Goal came back, is an ordinary backup.
func (x *restore) isHandOver() bool {
	return x.file.HandOver && !x.here.hasLaterCommits && x.here.server == nil && x.earlierRestore == nil && !x.isOwnHandOver
}

// isOwnEndedHandOver reports whether this host has the Goal again, after it handed over the backup's store.
func (x *restore) isOwnEndedHandOver() bool {
	return x.here.handedOver == nil && slices.ContainsFunc(record.History(x.f.Folder), func(r *record.Record) bool {
		return r.Command == CommandExport && r.Store.Identity == x.history.Identity
	})
}

// isRepeatedRestore reports whether the Goal is here, and this file was restored to it before.
func (x *restore) isRepeatedRestore() bool { return x.keepsStore && x.earlierRestore != nil }

// difference is a part in which this host and the backup differ.
type difference struct {
	name    string
	outcome outcome
	reason  string
	diff    []string
}

// shownDiffs bounds the diffs of a preview. Every part that differs is named.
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

// recordMissing records a part that comes back without a version of this host to compare it with.
func (x *restore) recordMissing(part string) { x.recordOutcome(partVersions{part: part}, missing, "") }

// namesWith lists the parts that have one of the outcomes.
func (x *restore) namesWith(outcomes ...outcome) (names []string) {
	for _, d := range x.differences {
		if slices.Contains(outcomes, d.outcome) {
			names = append(names, d.name)
		}
	}
	return names
}
