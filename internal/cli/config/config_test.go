package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func known(name string) bool { return name == "goal-id" || name == "output" }

// write makes a file in a folder of its own that only its owner can write.
func write(t *testing.T, text string, mode os.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil { // the umask may take bits away
		t.Fatal(err)
	}
	return path
}

func TestTheUsersFileHolds(t *testing.T) {
	machine := write(t, "# all of us\ngoal-id = harbour\noutput=json\n", 0o644)
	user := write(t, "\n goal-id  =  crane \noutput =\n", 0o600)
	got, err := Read([]string{machine, filepath.Join(t.TempDir(), "missing"), user}, known)
	if err != nil || got["goal-id"] != (Setting{"crane", user}) || got["output"] != (Setting{"json", machine}) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestRefused(t *testing.T) {
	open := write(t, "", 0o600)
	if err := os.Chmod(filepath.Dir(open), 0o777); err != nil {
		t.Fatal(err)
	}
	for want, path := range map[string]string{
		"others can write":       write(t, "goal-id = a", 0o666),
		"chmod go-w":             write(t, "goal-id = a", 0o620),
		"line 2: \"execute\"":    write(t, "output = json\nexecute = true", 0o600),
		"line 1: \"goal-id\"":    write(t, "goal-id", 0o600),
		"is a directory":         t.TempDir(),
		"larger than":            write(t, strings.Repeat("#\n", maxFileSize), 0o600),
		filepath.Dir(open) + " ": open,
	} {
		if _, err := Read([]string{path}, known); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", want, err)
		}
	}
}

// A state file belongs to the Goal of the file that names it.
func TestAnotherGoalInALaterFile(t *testing.T) {
	all := func(string) bool { return true }
	machine := write(t, "registry = r\ngoal-id = harbour\nstate-file = s.md\noutput = json\n", 0o644)
	for text, left := range map[string]int{"goal-id = crane": 3, "runtime-root = /srv": 2, "output = table": 4} {
		if got, err := Read([]string{machine, write(t, text, 0o600)}, all); err != nil || len(got) != left {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}
