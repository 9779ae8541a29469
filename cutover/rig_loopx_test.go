package cutover_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

const (
	acceptsAll = `echo '{"ok":true}'`
	refusesAll = `echo '{"ok":false,"error":"No module named yaml"}'; exit 1`
)

// installLoopX installs a script that reports a release. Without a body it is
// not run on the Goal. Package interop tests with the real releases.
func (r *rig) installLoopX(release, body string) {
	r.Helper()
	path := filepath.Join(r.TempDir(), "loopx")
	// A child writes it: a parallel test's fork would inherit our descriptor and make the file busy.
	write := exec.Command("sh", "-c", `cat >"$0" && chmod +x "$0"`, path)
	write.Stdin = strings.NewReader("#!/bin/sh\n[ \"$1\" = --version ] && { echo loopx " + release + "; exit; }\n" + body + "\n")
	if err := write.Run(); err != nil {
		r.Fatal(err)
	}
	r.flow.LoopX = &loopx.Installation{Program: path, SkipCheck: body == ""}
	if _, err := r.flow.LoopX.In(r.flow.Registration.Project).Find(r.Context()); err != nil {
		r.Fatal(err)
	}
}

// installRecordingLoopX installs a LoopX that status asks. It returns what reads the commands that it was given.
func (r *rig) installRecordingLoopX(release, body string) (commands func() string) {
	log := filepath.Join(r.TempDir(), "log")
	r.installLoopX(release, `echo "$*" >>'`+log+"'\n"+body)
	r.flow.LoopX.DryRuns = loopx.DryRunEachGoal
	return func() string {
		text, _ := os.ReadFile(log) // it is missing if LoopX was not run
		return string(text)
	}
}
