package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/fleet/agent"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

// An agent says what it was not told, before it looks at anything.
func TestAgentSettings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "registry.json")
	if err := os.WriteFile(file, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(file, file+".link"); err != nil {
		t.Fatal(err)
	}
	folder, registry, program := "--state-dir="+t.TempDir(), "--registry=harbour="+file, "--program="+os.Args[0]
	for want, args := range map[string][]string{
		"state_dir_required":       {registry, program},
		"registry_required":        {folder, program},
		"flag_value":               {folder, program, "--registry=" + file},
		"registry_twice":           {folder, registry, program, "--registry=quay=" + file + ".link"},
		"registry_unreachable":     {folder, program, "--registry=harbour=" + file + ".missing"},
		"program_missing":          {folder, registry, "--program=" + file},
		"flag_without_effect":      {folder, registry, program, "--tenant=harbour"},
		"password_on_command_line": {folder, registry, program, "--tenant=harbour", "--postgres=postgres://ada:secret@db/goals"},
		"database_required":        {folder, registry, program, "--registry=quay=" + file + ".missing"}, // one that is there is enough
		"answer_unreadable":        {folder, registry, program, "--database=postgres://ada@db/fleet"},
	} {
		var stdout, stderr bytes.Buffer
		e := &env{program: "loopx-fleet", stdout: &stdout, stderr: &stderr}
		exit := e.run(t.Context(), append([]string{"agent"}, args...))
		if exit == 0 || !strings.Contains(stderr.String(), "("+want+")") {
			t.Errorf("%s: exit %d, %s", want, exit, &stderr)
		}
	}
}

// A unit file passes these variables as they are written.
func TestTildeIsTheHomeFolderInTheAgentsVariables(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("LOOPX_FLEET_STATE_DIR", "~/state")
	t.Setenv("LOOPX_FLEET_REGISTRY", "harbour=~/registry.json")
	t.Setenv("LOOPX_FLEET_PROGRAM", "~/loopx-migrate")
	writeFile(t, filepath.Join(home, "registry.json"), "{}")
	require.NoError(t, fixture.WriteExecutable(filepath.Join(home, "loopx-migrate"), []byte("#!/bin/sh\n"), 0o700))
	e := &env{stderr: io.Discard}
	command := e.agentCommand()
	var settings agent.Settings
	command.Action = func(c *cli.Context) (err error) {
		settings, err = e.agentSettings(c)
		return err
	}

	require.NoError(t, (&cli.App{Commands: []*cli.Command{command}}).Run([]string{"loopx-fleet", "agent"}))

	assert.Equal(t, filepath.Join(home, "state"), settings.Folder)
	assert.Equal(t, map[string]string{"harbour": filepath.Join(home, "registry.json")}, settings.Registries)
	assert.Equal(t, filepath.Join(home, "loopx-migrate"), settings.Program)
}

// Only after a preview another machine may speak for a host.
func TestHostMoved_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	site := ledgertest.New(t, "north")
	claim, err := site.As(t, "north").Claim(t.Context(), "north", "test")
	if err != nil {
		t.Fatal(err)
	}
	defer claim.Close()
	for _, c := range []struct {
		machine string
		copied  bool
		then    []string // what somebody says after it
		exit    int
	}{
		{"old", false, []string{"host", "moved", "north"}, 0},
		{"new", true, []string{"host", "moved", "north", "--execute"}, 0},
		{"new", false, []string{"host", "moved", "east", "--execute"}, 3},
	} {
		if _, err := claim.Speak(t.Context(), c.machine, 0, c.machine); (ledgertest.Reason(err) == "host_copied") != c.copied {
			t.Errorf("%s: %v", c.machine, err)
		}
		if exit, out, complaint := runs(t.Context(), t, site, ledgertest.Operator, c.then...); exit != c.exit {
			t.Error(c.then, exit, out, complaint)
		}
	}
}
