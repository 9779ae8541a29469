package main

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/view"
)

// commandsWithStepProgress are the commands that begin with a Goal that is live or frozen, and leave it so.
var commandsWithStepProgress = []string{cutover.CommandFreeze, cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote, cutover.CommandCutover, cutover.CommandRollback}

// progressCallback shows the signs of life of work that is on no Goal, or on a copy.
func (e *env) progressCallback() func(side.Progress) {
	var p view.Progress
	return func(s side.Progress) { e.progress.Watch(p.Sign(s)) }
}

// goalProgressCallback shows those of this command on the Goal that lives at a place.
func (e *env) goalProgressCallback(place authority.Place) func(side.Progress) {
	p := view.Progress{Rows: e.knownCommitCount(place)}
	if slices.Contains(e.words, "--execute") && slices.Contains(commandsWithStepProgress, e.words[0]) {
		p.Command, p.Look = e.words[0], fence.Looks(place)
	}
	return func(s side.Progress) { e.progress.Watch(p.Sign(s)) }
}

// knownCommitCount is how many rows the Goal has at least, as the line or the record says, and 0 where neither does.
func (e *env) knownCommitCount(place authority.Place) uint64 {
	for _, word := range e.words {
		if text, is := strings.CutPrefix(word, "--through="); is {
			through, _ := authority.ParseCursor(text) // the command refuses it
			return uint64(through)
		}
	}
	snap, err := manifest.Open(place).Load()
	if err != nil || snap.Manifest == nil {
		return 0 // the command says what is wrong
	}
	return uint64(max(snap.Manifest.Source.Cursor, snap.Manifest.Target.Cursor))
}
