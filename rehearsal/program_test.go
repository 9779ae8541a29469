package rehearsal

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// fakeLoopX is a shell script that is to be LoopX. Its folder is $here.
func fakeLoopX(t *testing.T, script string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "loopx")
	if err := os.WriteFile(path, []byte("#!/bin/sh\nhere=$(dirname \"$0\")\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// listWith has a program list a copy that holds nothing.
func listWith(t *testing.T, path string, patience time.Duration) error {
	t.Helper()
	place, err := authority.NewPlace(t.TempDir(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	s, err := Program{Path: path, Patience: patience}.installation(t.TempDir()).Isolated(t.Context())
	if err != nil {
		return wrapLoopXError(err)
	}
	_, err = check.Driver{Session: s, Goal: loopx.Goal{Registry: "registry.json", Place: place}, Dir: place.Root()}.List(t.Context())
	return errors.Join(wrapLoopXError(err), s.Close())
}

const saysVersion = `[ "$1" = --version ] && { echo loopx 2.1.1; exit 0; }` + "\n"

// Each program that gives no answer is refused.
func TestProgramsThatGiveNoAnswer(t *testing.T) {
	for name, c := range map[string]struct {
		script   string
		patience time.Duration
		sentence string
	}{
		"it is not LoopX":     {"echo GNU bash, version 5.2", time.Minute, "it is not LoopX"},
		"its version fails":   {"echo loopx 2.1.1; exit 1", time.Minute, "it is not LoopX"},
		"it prints for ever":  {"yes loopx", 50 * time.Millisecond, "did not answer"},
		"garbage":             {saysVersion + "echo Traceback", time.Minute, "no answer that can be read"},
		"nothing":             {saysVersion, time.Minute, "no answer that can be read"},
		"ok is not a boolean": {saysVersion + `echo '{"ok":"yes"}'`, time.Minute, "no answer that can be read"},
		"ok, and it failed":   {saysVersion + `echo '{"ok":true}'; exit 1`, time.Minute, "no answer that can be read"},
	} {
		err := listWith(t, fakeLoopX(t, c.script), c.patience)
		if refusal := hold.AsRefusal(err); refusal.Reason != "loopx_not_usable" || refusal.Kind != hold.KindRefused || !strings.Contains(refusal.Sentence, c.sentence) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := listWith(t, filepath.Join(t.TempDir(), "loopx"), 0); !strings.Contains(hold.AsRefusal(err).Sentence, "does not exist") {
		t.Errorf("there is none: %v", err)
	}
}

// What hangs is ended with everything that it started, and nothing of this process's
// environment reaches it but the path for programs.
func TestProgramIsAlone(t *testing.T) {
	t.Setenv("LOOPX_REGISTRY", "/srv/registry.json")
	path := fakeLoopX(t, saysVersion+`env > "$here/env"; sleep 1000 & echo $! > "$here/child"; wait`)
	if err := listWith(t, path, time.Second); hold.AsRefusal(err).Reason != "loopx_not_usable" {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(filepath.Dir(path), "child"))
	if err != nil {
		t.Fatal(err)
	}
	child, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	for range 1000 { // it was killed, and may take a moment to end
		var state []byte
		if state, err = os.ReadFile("/proc/" + strconv.Itoa(child) + "/stat"); err != nil || strings.Contains(string(state), ") Z ") {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) || err == nil && syscall.Kill(child, 0) != nil {
		t.Errorf("what it started lives on: %v", err)
	}
	env, err := os.ReadFile(filepath.Join(filepath.Dir(path), "env"))
	if err != nil || strings.Contains(string(env), "/srv") || !strings.Contains(string(env), "HOME="+filepath.Join(os.TempDir(), "loopx-migrate-loopx-")) {
		t.Errorf("%v, it was given %s", err, env)
	}
}

// The registry of a copy names the copy and nothing of the source.
func TestRegistryOfACopy(t *testing.T) {
	from := filesOf(t, "small", "hard_lease")
	source, err := os.ReadFile(from.dir + "/project/.loopx/registry.json")
	if err != nil {
		t.Fatal(err)
	}
	at := goalCopy{dir: t.TempDir()}
	if at.place, err = authority.NewPlace("/copy/runtime", "demo-small"); err != nil {
		t.Fatal(err)
	}
	at.registration.EventLogs = map[string]string{"event_log": "/copy/project/event-logs/event_log"}
	c := loopx.Copy{Project: at.dir + "/project", Place: at.place, EventLogs: at.registration.EventLogs, Agents: []string{"agent-south", "alice"}}
	registered, err := c.Register(source)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(registered.Registry)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), from.dir) {
		t.Errorf("the source is in it: %s", text)
	}
	entry, there := legacy.RegistryEntry(text, "demo-small", "/copy/project")
	if !there || strings.Join(entry.Agents, " ") != "alice bob agent-south" || entry.EventLogs["event_log"] != at.registration.EventLogs["event_log"] {
		t.Errorf("%v %+v", there, entry)
	}
	var doc struct {
		Root  string `json:"common_runtime_root"`
		Goals []struct {
			Repo  string `json:"repo"`
			State string `json:"state_file"`
		} `json:"goals"`
	}
	if err := json.Unmarshal(text, &doc); err != nil || doc.Root != "/copy/runtime" || len(doc.Goals) != 1 || filepath.Join(doc.Goals[0].Repo, doc.Goals[0].State) != at.dir+"/"+stateRel {
		t.Errorf("%v %+v", err, doc)
	}
	for name, spoilt := range map[string]string{"no JSON": "{", "another goal": strings.ReplaceAll(string(source), "demo-small", "demo-other")} {
		if _, err := c.Register([]byte(spoilt)); err == nil {
			t.Errorf("%s: it makes a registry", name)
		}
	}
}
