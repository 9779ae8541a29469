package main

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// progressCallback returns a callback that displays the progress of work on a standalone store or a
// disposable copy.
func (e *env) progressCallback() func(progress.Report) {
	var p render.Progress
	return func(s progress.Report) { e.progress.Watch(p.Sign(s)) }
}

// goalProgressCallback returns a callback that displays this command's progress on the Goal at place.
func (e *env) goalProgressCallback(place authority.Place) func(progress.Report) {
	p := render.Progress{Rows: e.knownCommitCount(place)}
	if e.typed.Has("execute") && e.declared.ShowsSteps {
		p.Command, p.Look = e.typed.Name(), fence.WatchSelector(place)
	}
	return func(s progress.Report) { e.progress.Watch(p.Sign(s)) }
}

// knownCommitCount returns a lower bound for the number of the Goal's commits, from --through or the
// manifest. It returns 0 if neither gives one.
func (e *env) knownCommitCount(place authority.Place) uint64 {
	if e.typed.Has("through") {
		through, _ := authority.ParseCursor(e.typed.Value("through")) // the command itself reports an invalid cursor
		return uint64(through)
	}
	snap, err := manifest.Open(place).Load()
	if err != nil || snap.Manifest == nil {
		return 0 // the command itself reports the error
	}
	return uint64(max(snap.Manifest.Source.Cursor, snap.Manifest.Target.Cursor))
}
