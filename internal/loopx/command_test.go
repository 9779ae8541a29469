//go:build unix

package loopx

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func fakeLoopX(t *testing.T, script string) *Installation {
	t.Helper()
	path := filepath.Join(t.TempDir(), "loopx")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return &Installation{Program: path}
}

func TestRunGivesTheUsersHomeAndNoCredentials(t *testing.T) {
	home, project := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("PGPASSWORD", "secret")
	t.Setenv("LOOPX_MIGRATE_POSTGRES", "postgres://user:secret@db.invalid/goals")
	i := fakeLoopX(t, `printf '{"ok":true,"home":"%s","dir":"%s","args":"%s","secrets":"%s"}' "$HOME" "$(pwd -P)" "$*" "$PGPASSWORD$LOOPX_MIGRATE_POSTGRES"`)
	r, err := i.In(project).Run(t.Context(), Command{Registry: "/r.json", Args: []string{"todo", "list"}})
	if err != nil {
		t.Fatal(err)
	}
	var got struct{ Home, Dir, Args, Secrets string }
	if err := json.Unmarshal(r.Text, &got); err != nil {
		t.Fatal(err)
	}
	if project, err = filepath.EvalSymlinks(project); err != nil {
		t.Fatal(err)
	}
	if got.Home != home || got.Dir != project || got.Secrets != "" || got.Args != "--format=json --registry=/r.json todo list" {
		t.Errorf("LoopX got %+v", got)
	}
}

func TestCauseOfARefusalHasOnlyLoopXsOwnCode(t *testing.T) {
	for answer, want := range map[string]string{
		`{"ok":false,"error_code":"no_goal","error":"no such Goal"}`: "no_goal: no such Goal",
		`{"ok":false,"error":"no such Goal"}`:                        "no such Goal",
		`{"ok":false}`:                                               "refused",
	} {
		reply, err := fakeLoopX(t, "echo '"+answer+"'; exit 1").Run(t.Context(), Command{Args: []string{"todo", "list"}})

		require.NoError(t, err)
		assert.Equal(t, want, reply.Cause())
	}
}

func TestRunTellsARefusalFromAFailure(t *testing.T) {
	list := Command{Args: []string{"todo", "list"}}
	r, err := fakeLoopX(t, `echo '{"ok":false,"error_code":"no_goal","error":"no such Goal"}'; exit 1`).Run(t.Context(), list)
	if err != nil || r.Refusal() != "no_goal: no such Goal" {
		t.Errorf("a refusal gives %+v, %v", r, err)
	}
	for want, i := range map[string]*Installation{
		"ImportError":    fakeLoopX(t, "echo ImportError >&2; exit 1"),
		"--loopx none":   {Program: None},
		"does not exist": {Search: t.TempDir()},
	} {
		_, err := i.Run(t.Context(), list)
		if _, is := errors.AsType[*RunError](err); !is || !strings.Contains(Explain(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
