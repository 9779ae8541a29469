package decisions

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProseIsNotWrittenOutsideTheProject(t *testing.T) {
	desk, laptop := newTeam(t)
	outside, before := filepath.Join(laptop.home, "STATE.md"), laptop.read(laptop.state)
	laptop.write(outside, before)
	laptop.set("state_file", `"../STATE.md"`)
	desk.editState("private project evidence", "anything")
	if err := laptop.Install(t.Context(), laptop.updateWith(desk.decisions())); err == nil || laptop.read(outside) != before {
		t.Errorf("got %v, and the file is\n%s", err, laptop.read(outside))
	}
	laptop.warns(desk, "outside the project's folder")
}

func TestProseDoesNotCreateAMissingStateFile(t *testing.T) {
	desk, laptop := newTeam(t)
	require.NoError(t, os.Remove(laptop.state))
	desk.editState("private project evidence", "anything")
	err := laptop.Install(t.Context(), laptop.updateWith(desk.decisions()))
	if _, missing := os.Lstat(laptop.state); err == nil || missing == nil {
		t.Errorf("got %v; the state file was created: %t", err, missing == nil)
	}
	laptop.warns(desk, "the state file is missing")
}
