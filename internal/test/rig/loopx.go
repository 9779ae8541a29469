package rig

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// Script bodies for InstallLoopX.
const (
	AcceptsAll = `echo '{"ok":true}'`
	RefusesAll = `echo '{"ok":false,"error":"No module named yaml"}'; exit 1`
)

// InstallLoopX installs a shell script that reports a release and runs body for any other command. With
// an empty body, it is not run on the Goal. Package interop tests the real releases.
func (r *Rig) InstallLoopX(release, body string) {
	r.Helper()
	const script = `#!/bin/sh
[ "$1" = --version ] && { echo loopx %s; exit; }
%s
`
	path := filepath.Join(r.TempDir(), "loopx")
	require.NoError(r.T, fixture.WriteExecutable(path, fmt.Appendf(nil, script, release, body), 0o700))

	r.Flow.LoopX = &loopx.Installation{Program: path, SkipCheck: body == ""}
	_, err := r.Flow.LoopX.In(r.Flow.Registration.Project).Find(r.Context())
	require.NoError(r.T, err)
}

// InstallRecordingLoopX installs a script that status runs too. commands returns its arguments so far,
// one line per call.
func (r *Rig) InstallRecordingLoopX(release, body string) (commands func() string) {
	r.Helper()
	log := filepath.Join(r.TempDir(), "log")
	r.InstallLoopX(release, `echo "$*" >>'`+log+"'\n"+body)
	r.Flow.LoopX.DryRuns = loopx.DryRunEachGoal
	return func() string {
		text, _ := os.ReadFile(log) // it is missing if LoopX was not run
		return string(text)
	}
}

// ReadListedHealth returns the health that a list of Goals shows, for which LoopX is not run.
func (r *Rig) ReadListedHealth() health.Health {
	r.Helper()
	policy := r.Flow.LoopX.DryRuns
	defer func() { r.Flow.LoopX.DryRuns = policy }()
	r.Flow.LoopX.DryRuns = loopx.DryRunAfterMove
	return r.ReadHealth()
}

// ScriptUntilRepaired is a LoopX that runs one script before RepairLoopX is called, and another after it.
func ScriptUntilRepaired(before, after string) string {
	return `[ -e "$0.repaired" ] && exec ` + after + "\n" + before
}

// RepairLoopX switches a [ScriptUntilRepaired] to its second script.
func (r *Rig) RepairLoopX() {
	r.Helper()
	WriteFile(r.T, r.Flow.LoopX.Program+".repaired", nil)
}

// ScriptRefusingWith returns the script of a LoopX that fails with this error code.
func ScriptRefusingWith(code string) string {
	return `echo '{"ok":false,"error_code":"` + code + `"}'; exit 1`
}

// ScriptListingHead answers every command with a listing of a store's current head.
func (r *Rig) ScriptListingHead(kind authority.Kind) string {
	r.Helper()
	const listing = `{"ok":true,"todos":%s,
"authority_read":{"cursor":"%s","provider_revision":"%s","todo_read_model":{"records_sha256":"%s"}}}`
	head := r.ReadHead(kind)
	todos := canonical.Member(head.Projection, "todos")
	path := filepath.Join(r.TempDir(), "listing.json")
	WriteFile(r.T, path, fmt.Appendf(nil, listing, todos, head.Cursor, head.Revision, authority.DigestOf(todos)))
	return "cat '" + path + "'"
}

// CountFailedChecks counts the failed LoopX checks in the Goal's history.
func (r *Rig) CountFailedChecks() (n int) {
	r.Helper()
	outcomes, err := r.Flow.Folder.Outcomes()
	require.NoError(r.T, err)
	for _, outcome := range outcomes {
		if _, is := history.AsFailedCheck(outcome); is {
			n++
		}
	}
	return n
}
