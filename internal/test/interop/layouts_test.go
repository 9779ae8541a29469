//go:build interop && linux

package interop

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// layout is a generated home with a project, and the way a command is started in it.
type layout struct {
	Home, Cwd, Flag, Variable, ID string
	ambiguous                     bool // an entry or a relative repo may mean two files
	sloppy                        bool // LoopX finds the Goal, but some of its commands fail on the registry
}

func layFile(t testing.TB, path string, text []byte) {
	t.Helper()
	clitest.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	clitest.Must(t, os.WriteFile(path, text, 0o600))
}

// generateLayout puts decoy state files wherever a wrong rule would look.
func generateLayout(t *testing.T, seed uint64) layout {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(options ...string) string { return options[random.IntN(len(options))] }
	names := []string{"shop", "my shop", "面包店", "e\u0301t\u00e9", "a[1]*?", "it's $5 #1 %41", "-x", `back\slash`}
	name := pick(names...)
	l := layout{Home: filepath.Join(t.TempDir(), pick(names...)), ID: pick("bakery", "7", "a.b_c")}
	project := l.Home + "/src/" + name
	for _, dir := range []string{project, project + "/.loopx", project + "/sub", l.Home, l.Home + "/src", l.Home + "/worktree"} {
		layFile(t, dir+"/state.md", []byte("---\nstatus: active\n---\n\n## User Todo\n\n## Agent Todo\n"))
	}
	for link, target := range map[string]string{"link": "src/" + name, "deep": project + "/sub", "worktree/.loopx": "../link/.loopx",
		"link.json": project + "/.loopx/registry.json", "dangling": "src/later", "src/" + name + "/linked.md": "sub/state.md"} {
		clitest.Must(t, os.Symlink(target, filepath.Join(l.Home, link)))
	}
	entry := map[string]any{"id": l.ID, "status": "active", "State_File": "sub/state.md",
		"repo":       pick(project, project+"/", "~/link", "~/deep/..", l.Home+"//src/./"+name, ".", "sub"),
		"state_file": pick("state.md", "./sub/../state.md", "linked.md", "~/deep/../state.md", project+"/state.md")}
	if l.ID == "7" && random.IntN(2) == 0 {
		entry["id"], l.sloppy = 7, true
	}
	entries := []any{entry}
	switch random.IntN(10) {
	case 0:
		entries = append(entries, entry)
	case 2, 3:
		entries, l.sloppy = []any{nil, "note", map[string]any{"ID": l.ID, "repo": l.Home, "state_file": "state.md"}, entry}, true
	case 1:
		entries, l.ambiguous = append(entries, map[string]any{"id": l.ID, "repo": l.Home, "state_file": "state.md"}), true
	}
	text, err := json.Marshal(map[string]any{"schema_version": "0.1", "goals": entries,
		"common_runtime_root": pick("", "", ".local", "../run", "~/run", "~/deep/../run", "~/dangling", l.Home+"/link/run/")})
	clitest.Must(t, err)
	const global = "/registry.global.json"
	machine := pick("/.loopx"+global, "/.codex/loopx"+global, "/.codex/loopx/settings.json", "/.codex/loopx"+global+".lock", "/unused")
	for _, path := range []string{project + "/.loopx/registry.json", project + "/flat.json", l.Home + machine} {
		layFile(t, path, text)
	}
	l.Cwd = pick(project, project, l.Home+"/link", l.Home+"/worktree", l.Home+"/deep")
	l.Flag = pick("", "", "~/link.json", project+"/flat.json", "~/deep/../flat.json", ".loopx/registry.json")
	l.Variable = pick("", "", "~/worktree/.loopx/registry.json")
	l.ambiguous = l.ambiguous || l.Cwd != project && (entry["repo"] == "." || entry["repo"] == "sub")
	return l
}

// Wherever LoopX finds a Goal, the resolver finds the same files or refuses an ambiguity by name.
func TestResolverAgreesWithLoopX(t *testing.T) {
	ours := program(t, built)
	layouts := make([]layout, fixture.Scale(300, 3000))
	for i := range layouts {
		layouts[i] = generateLayout(t, uint64(i))
	}
	list := filepath.Join(t.TempDir(), "layouts.json")
	text, err := json.Marshal(layouts)
	clitest.Must(t, err)
	layFile(t, list, text)
	script := filepath.Join(fixture.Root(t), "internal/test/interop/testdata/locate.py")
	theirs := testHost(t).RunJSON(filepath.Join(filepath.Dir(installed.loopx), "python"), script, list)
	var same, refused, migrated int
	for i, l := range layouts {
		seed := strconv.Itoa(i)
		if theirs.At(seed, "error") != nil {
			continue
		}
		t.Run(seed, func(t *testing.T) {
			t.Chdir(l.Cwd)
			t.Setenv("HOME", l.Home)
			t.Setenv("LOOPX_REGISTRY", l.Variable)
			set, err := locate.Open(locate.Choice{Registry: l.Flag}, locate.Environment)
			clitest.Must(t, err)
			home, err := set.Home(l.ID)
			if err != nil && l.ambiguous && strings.Contains(err.Error(), "registry_ambiguous") {
				refused++
				return
			}
			if err != nil || home.Place.Root() != theirs.Str(seed, "root") || home.Registration.StateFile != theirs.Str(seed, "state") {
				t.Fatalf("%+v\nresolver: %+v, %v\nLoopX: %v", l, home, err, theirs.At(seed))
			}
			if same++; migrated < fixture.Scale(1, 8) && !l.sloppy && !home.Registration.Outside() {
				migrated++
				migrateLayout(t, ours, l, home)
			}
		})
	}
	t.Logf("%d layouts: %d resolved alike, %d of them migrated; %d refused as ambiguous", len(layouts), same, migrated, refused)
	if same < len(layouts)/2 || refused == 0 {
		t.Error("the layouts cover too little")
	}
}

// migrateLayout lets LoopX's command line judge: it writes only behind a fence in the root that it resolves.
func migrateLayout(t *testing.T, ours string, l layout, home locate.Home) {
	clitest.Must(t, os.MkdirAll(home.Place.Root(), 0o700))
	u := projectUser{Host: testHost(t).In(l.Cwd), ours: ours, id: l.ID}
	if l.Flag != "" {
		u.flags = []string{"--registry=" + l.Flag}
	}
	u.follow("cutover --to sqlite: --max-stall 5m --writers-stopped --handoff-mode soft_claim")
	added := u.loopx("", addSoup).OK(t)
	if state, err := os.ReadFile(home.Registration.StateFile); err != nil || !strings.Contains(string(state), "Soup") {
		t.Errorf("LoopX did not write to the state file: %v\n%s", err, added.Text)
	}
}
