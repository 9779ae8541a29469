package cutover_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// Script bodies for installLoopX.
const (
	acceptsAll = `echo '{"ok":true}'`
	refusesAll = `echo '{"ok":false,"error":"No module named yaml"}'; exit 1`
)

// installLoopX installs a shell script that reports a release and runs body for any other command. With
// an empty body, it is not run on the Goal. Package interop tests the real releases.
func (r *rig) installLoopX(release, body string) {
	r.Helper()
	const script = `#!/bin/sh
[ "$1" = --version ] && { echo loopx %s; exit; }
%s
`
	// A child writes the file: a parallel test's fork would inherit our descriptor and cause ETXTBSY.
	path := filepath.Join(r.TempDir(), "loopx")
	write := exec.Command("sh", "-c", `cat >"$0" && chmod +x "$0"`, path)
	write.Stdin = strings.NewReader(fmt.Sprintf(script, release, body))
	require.NoError(r.T, write.Run())

	r.flow.LoopX = &loopx.Installation{Program: path, SkipCheck: body == ""}
	_, err := r.flow.LoopX.In(r.flow.Registration.Project).Find(r.Context())
	require.NoError(r.T, err)
}

// installRecordingLoopX installs a script that status runs too. commands returns its arguments so far,
// one line per call.
func (r *rig) installRecordingLoopX(release, body string) (commands func() string) {
	r.Helper()
	log := filepath.Join(r.TempDir(), "log")
	r.installLoopX(release, `echo "$*" >>'`+log+"'\n"+body)
	r.flow.LoopX.DryRuns = loopx.DryRunEachGoal
	return func() string {
		text, _ := os.ReadFile(log) // it is missing if LoopX was not run
		return string(text)
	}
}
