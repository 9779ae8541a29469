package decisions

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
)

const todoSections = `## User Todo / Owner Review Reading Queue
<!-- loopx:todo-region-v0 role=user begin -->

<!-- loopx:todo-region-v0 role=user end -->
## Agent Todo
<!-- loopx:todo-region-v0 role=agent begin -->

- [ ] [P1] Work on HOST
  <!-- loopx:todo todo_id=todo_HOST status=open validation_command=check%20HOST -->
<!-- loopx:todo-region-v0 role=agent end -->
`

// stateFile is shaped as loopx bootstrap and the first todo add leave it.
const stateFile = `---
status: active
objective: "Ship it"
updated_at: HOST
handoff_mode: hard_lease
---

# Active Goal State

## Non-Goals

- Do not publish private project evidence.

` + todoSections + `## Next Action

- Next on HOST.

## Recent User Feedback

- Initialized.

## Progress Ledger

- Done on HOST.
`

// testHost has the Goal "shop" and another one, in a project and in the machine's registry.
type testHost struct {
	*testing.T
	Host
	home, state, global string
}

func newHost(t *testing.T, name string) *testHost {
	home, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	project := filepath.Join(home, "project")
	place, err := authority.NewPlace(filepath.Join(home, "runtime"), "shop")
	require.NoError(t, err)
	h := &testHost{T: t, home: home, state: filepath.Join(project, "STATE.md"), global: filepath.Join(place.Root(), registry.Global),
		Host: Host{Place: place, Registry: filepath.Join(project, ".loopx", "registry.json"), Dir: filepath.Join(place.Migration(), "service")}}
	const text = `{"goals": [{"id": "other", "guards": ["its own"]}, {"id": "shop", "repo": %s, "state_file": "STATE.md", "guards": ["default"],
		"next_probe": "loopx --registry .loopx/registry.json check --scan-root %s", "coordination": {"registered_agents": ["ana"]}%s}]}`
	h.write(h.Registry, fmt.Sprintf(text, registry.Quote(project), name, ""))
	h.write(h.global, fmt.Sprintf(text, registry.Quote(project), name, `, "authority_registry": {"declared": false}, "source_registry": `+string(registry.Quote(h.Registry))))
	h.write(h.state, strings.ReplaceAll(stateFile, "HOST", name))
	require.NoError(t, os.MkdirAll(h.Dir, 0o700))
	return h
}

// newTeam returns a serving host, and a joined one that has followed it once.
func newTeam(t *testing.T) (desk, laptop *testHost) {
	desk, laptop = newHost(t, "desk"), newHost(t, "laptop")
	laptop.follow(desk)
	return desk, laptop
}

func (h *testHost) write(path, text string) {
	h.Helper()
	require.NoError(h.T, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(h.T, os.WriteFile(path, []byte(text), 0o600))
}

func (h *testHost) read(path string) string {
	h.Helper()
	text, err := os.ReadFile(path)
	require.NoError(h.T, err)
	return string(text)
}

func (h *testHost) editState(before, after string) {
	h.Helper()
	if !strings.Contains(h.read(h.state), before) {
		h.Fatalf("the state file lacks %q:\n%s", before, h.read(h.state))
	}
	h.write(h.state, strings.Replace(h.read(h.state), before, after, 1))
}

// set changes a key of the project's entry. An empty value removes it.
func (h *testHost) set(key, value string) {
	h.Helper()
	require.NoError(h.T, registry.Edit(h.Context(), h.Registry, 0, func(r *registry.Registry) {
		entry := r.Entry("shop")
		if entry.Delete(key); value != "" {
			entry.Set(key, json.RawMessage(value))
		}
		r.Put(entry.JSON())
	}))
}

// expect checks a key of the entry in both registries.
func (h *testHost) expect(key, want string) {
	h.Helper()
	for _, path := range []string{h.Registry, h.global} {
		r, err := registry.Read(path)
		require.NoError(h.T, err)
		if got := strings.Join(strings.Fields(string(r.Entry("shop").Get(key))), ""); got != strings.ReplaceAll(want, " ", "") {
			h.Errorf("%s has %s: %s, want %s", filepath.Base(path), key, got, want)
		}
	}
}

func (h *testHost) decisions() Set {
	h.Helper()
	registration, err := fence.ReadRegistry(h.Registry, "shop")
	require.NoError(h.T, err)
	return Read(h.Place, registration)
}

// updateWith passes a set through JSON, as the service does.
func (h *testHost) updateWith(s Set) Update {
	h.Helper()
	u := Update{Known: h.Known(), Digest: s.Digest()}
	if u.Known != u.Digest {
		text, err := json.Marshal(s)
		require.NoError(h.T, err)
		require.NoError(h.T, json.Unmarshal(text, &u.Set))
	}
	return u
}

// follow also requires that a second round finds nothing to do.
func (h *testHost) follow(owner *testHost) {
	h.Helper()
	require.NoError(h.T, h.Install(h.Context(), h.updateWith(owner.decisions())))
	before := h.files()
	require.NoError(h.T, h.Install(h.Context(), h.updateWith(owner.decisions())))
	if changed := h.changedSince(before); len(changed) > 0 || len(h.compare(owner).Pending) > 0 {
		h.Errorf("a second round changes %v, and %v is pending", changed, h.compare(owner).Pending)
	}
}

func (h *testHost) compare(owner *testHost) Report {
	h.Helper()
	report, err := h.Compare(h.Context(), h.updateWith(owner.decisions()))
	require.NoError(h.T, err)
	return report
}

func (h *testHost) warns(owner *testHost, want string) {
	h.Helper()
	if got := strings.Join(h.compare(owner).Warnings, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
		h.Errorf("the warnings are %q, want %q", got, want)
	}
}

// files maps each path below the home folder to its content. Lock files are left out.
func (h *testHost) files() map[string]string {
	files := map[string]string{}
	require.NoError(h.T, filepath.WalkDir(h.home, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !strings.Contains(entry.Name(), ".lock") {
			files[path] = h.read(path)
		}
		return err
	}))
	return files
}

func (h *testHost) changedSince(before map[string]string) (paths []string) {
	for path, text := range h.files() {
		if old, was := before[path]; !was || old != text {
			paths = append(paths, path)
		}
	}
	return paths
}

// copies joins what the host has kept of its own changes.
func (h *testHost) copies() (texts string) {
	for path, text := range h.files() {
		if filepath.Base(filepath.Dir(path)) == "replaced" {
			texts += text
		}
	}
	return texts
}
