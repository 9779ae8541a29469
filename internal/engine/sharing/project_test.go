package sharing

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func put(path, text string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600))
}

func reasonOf(err error) string {
	if err == nil {
		return ""
	}
	return failure.AsRefusal(err).Reason
}

func TestAClonesPathsAreNotTrusted(t *testing.T) {
	const usual = "home/shop/.loopx/goals/shop/ACTIVE_GOAL_STATE.md"
	const earlier = "home/shop/.codex/goals/shop/ACTIVE_GOAL_STATE.md"
	registry := func(root, repo, state string) string {
		return `{"common_runtime_root": "@/` + root + `", "goals": [{"id": "shop", "repo": "@/` + repo + `", "state_file": "` + state + `"}]}`
	}
	withBlog := func(registry, repo string) string {
		return strings.Replace(registry, "}]", `}, {"id": "blog", "repo": "@/`+repo+`", "state_file": "blog.md"}]`, 1)
	}
	blog, err := authority.NewPlace(t.TempDir(), "blog")
	require.NoError(t, err)
	for name, c := range map[string]struct {
		files               map[string]string
		given, from         string
		root, state, reason string
	}{
		"no registry":                       {root: "home/.loopx", state: usual},
		"a state file of LoopX 1.2":         {files: map[string]string{earlier: ""}, root: "home/.loopx", state: earlier},
		"a state file in both folders":      {files: map[string]string{earlier: "", usual: ""}, root: "home/.loopx", state: usual},
		"another machine":                   {files: map[string]string{"": registry("ana/.loopx", "ana/shop", "@/ana/shop/docs/goal.md")}, root: "home/.loopx", state: "home/shop/docs/goal.md"},
		"the same project path":             {files: map[string]string{"": registry("ana/.loopx", "home/shop", "goal.md")}, root: "home/.loopx", state: "home/shop/goal.md"},
		"a root not made yet":               {files: map[string]string{"": registry("home/root", "home/shop", "goal.md")}, root: "home/root", state: "home/shop/goal.md"},
		"a project that moved":              {files: map[string]string{"": registry("disk", "old", "goal.md"), "disk/x": ""}, root: "disk", state: "home/shop/goal.md"},
		"from a folder below":               {files: map[string]string{"": registry("disk", "home/shop", "goal.md"), "disk/x": ""}, from: "src", root: "disk", state: "home/shop/goal.md"},
		"a given root":                      {files: map[string]string{"": registry("disk", "old", "goal.md"), "disk/x": ""}, given: "given", root: "given", state: "home/shop/goal.md"},
		"two roots":                         {files: map[string]string{"": registry("disk", "home/shop", "goal.md"), "disk/x": ""}, given: "given", reason: "two_runtime_roots"},
		"another Goal on an unmounted disk": {files: map[string]string{"": withBlog(registry("mnt/disk/root", "home/shop", "goal.md"), "home/shop")}, reason: "two_runtime_roots"},
		"another Goal, and a chosen root": {files: map[string]string{"": withBlog(registry("mnt/disk/root", "home/shop", "goal.md"), "home/shop")},
			given: "given", root: "given", state: "home/shop/goal.md"},
		"another Goal with a store": {files: map[string]string{"": withBlog(registry("disk", "old", "goal.md"), "old"), "disk/" + blog.Rel(blog.WriterFence()): ""},
			given: "given", reason: "two_runtime_roots"},
		"another person's two Goals": {files: map[string]string{"": withBlog(registry("ana/.loopx", "ana/shop", "goal.md"), "ana/shop")}, root: "home/.loopx", state: "home/shop/goal.md"},
		"a state file elsewhere":     {files: map[string]string{"": registry("ana/.loopx", "ana/shop", "../.profile")}, reason: hold.StateOutside},
		"the owner's root on this machine": {files: map[string]string{"": registry("ana/.loopx", "ana/shop", "goal.md"), "ana/shop/goal.md": "",
			"ana/.loopx/registry.global.json": registry("ana/.loopx", "ana/shop", "goal.md")}, root: "home/.loopx", state: "home/shop/goal.md"},
	} {
		dir := pathname.Resolve(t.TempDir(), "")
		require.NoError(t, os.MkdirAll(filepath.Join(dir, "home", "shop", "src"), 0o700))
		for path, text := range c.files {
			if path == "" {
				path = "home/shop/.loopx/registry.json"
			}
			require.NoError(t, put(filepath.Join(dir, path), strings.ReplaceAll(text, "@", filepath.ToSlash(dir))))
		}
		var choice locate.Choice
		if c.given != "" {
			choice.RuntimeRoot = filepath.Join(dir, c.given)
		}
		p, err := findProject("shop", choice, fence.Surroundings{Folder: filepath.Join(dir, "home", "shop", c.from), Home: filepath.Join(dir, "home")})
		if reasonOf(err) != c.reason || err == nil && (p.Place.Root() != filepath.Join(dir, c.root) || p.Registration.StateFile != filepath.Join(dir, c.state)) {
			t.Errorf("%s: root %s, state file %s, %v", name, p.Place.Root(), p.Registration.StateFile, err)
		}
	}
}

func emptyFlow(t *testing.T) *cutover.Flow {
	place, err := authority.NewPlace(pathname.Resolve(t.TempDir(), ""), "shop")
	require.NoError(t, err)
	require.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(place.Selector()), 0o700), os.MkdirAll(place.Transition(), 0o700)))
	return &cutover.Flow{Place: place, Folder: manifest.Open(place), Stores: stores.Opener{}, Clock: time.Now, LockWait: time.Minute, Principal: manifest.Principal()}
}

const alias = "postgresql:0123456789abcdef0123456789abcdef"

func selects(f *cutover.Flow, tenant string) error {
	return fence.Select(f.Place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop", TenantID: tenant, StoreIdentity: alias})
}

func TestJoinReplacesNoAuthorityThatItCannotCompare(t *testing.T) {
	hosts := func(f *cutover.Flow, change func(*gateway.Hosts)) error {
		return gateway.UpdateHosts(t.Context(), f.Place, time.Minute, func(h *gateway.Hosts) error { change(h); return nil })
	}
	freeze := func(f *cutover.Flow) error {
		return fence.Freeze(f.Place, fence.Frozen{MigrationID: "m", FenceID: "f"})
	}
	for name, c := range map[string]struct {
		reason string
		has    func(*cutover.Flow) error
	}{
		"nothing": {"", func(*cutover.Flow) error { return nil }},
		"a link":  {"", func(f *cutover.Flow) error { return selects(f, gateway.ServiceTenant) }},
		"a hand-over": {"", func(f *cutover.Flow) error {
			return errors.Join(freeze(f), (&transferlog.Record{ID: "m"}).Save(f.Folder, transferlog.HandedOver))
		}},
		"an open restore": {"step_unfinished", func(f *cutover.Flow) error {
			return (&transferlog.Record{ID: "m"}).Save(f.Folder, transferlog.Restoring)
		}},
		"that service": {"goal_is_here", func(f *cutover.Flow) error { return hosts(f, func(h *gateway.Hosts) { h.Alias = alias }) }},
		"hosts of its own": {"goal_is_here", func(f *cutover.Flow) error {
			return hosts(f, func(h *gateway.Hosts) { h.Hosts = []gateway.Host{{Name: "laptop", JoinedAt: time.Now()}} })
		}},
		"a freeze":   {"goal_is_here", freeze},
		"PostgreSQL": {"goal_is_here", func(f *cutover.Flow) error { return selects(f, "acme") }},
		"a lost store": {"goal_is_here", func(f *cutover.Flow) error {
			return fence.Select(f.Place, fence.Selection{Provider: authority.KindSQLite, GoalID: "shop", StoreIdentity: "sqlite:0123456789abcdef0123456789abcdef"})
		}},
	} {
		f := emptyFlow(t)
		require.NoError(t, c.has(f))
		if err := checkLocalGoalReplaceable(f, alias); reasonOf(err) != c.reason {
			t.Errorf("a host with %s: %v", name, err)
		}
	}
}

func TestWorkThatArrivesDuringAJoinIsKept(t *testing.T) {
	j := &joinRun{f: emptyFlow(t)}
	j.project.Registration.StateFile, j.project.state = filepath.Join(t.TempDir(), "goal.md"), []byte("before")
	require.NoError(t, put(j.project.Registration.StateFile, "before"))
	require.NoError(t, j.checkNoNewLocalWork(t.Context(), false))
	j.localHeads = []localHead{{Mark: gateway.Mark{Cursor: 1}}}
	changedStore := j.checkNoNewLocalWork(t.Context(), false)
	j.localHeads = nil
	require.NoError(t, put(j.project.Registration.StateFile, "after"))
	if changedFile := j.checkNoNewLocalWork(t.Context(), false); reasonOf(changedStore) != "plan_changed" || reasonOf(changedFile) != "plan_changed" {
		t.Errorf("a changed store: %v; a changed state file: %v", changedStore, changedFile)
	}
}

func TestLeaveRemovesOnlyAJoinedGoal(t *testing.T) {
	run := func(f *cutover.Flow) error {
		r := request.Request{Command: "leave", OperationID: "op"}
		preview, err := Leave(t.Context(), f, r)
		if err == nil {
			r.Execute, r.PlanDigest = true, preview.PlanDigest
			_, err = Leave(t.Context(), f, r)
		}
		return err
	}
	f := emptyFlow(t)
	require.NoError(t, selects(f, "acme"))
	if err := run(f); reasonOf(err) != "wrong_phase" {
		t.Errorf("a Goal in PostgreSQL: %v", err)
	}
	require.NoError(t, errors.Join(selects(f, gateway.ServiceTenant), put(f.Place.Journal(), "{}")))
	if err := run(f); reasonOf(err) != "place_taken" || !gateway.Joined(f.Place) {
		t.Errorf("beside a local store: %v", err)
	}

	// This host has lost its token, and its project now has another Goal of that name.
	global, other := filepath.Join(f.Place.Root(), "registry.global.json"), filepath.Join(t.TempDir(), "registry.json")
	f.Registration.Path = other
	require.NoError(t, errors.Join(os.Remove(f.Place.Journal()), fence.ColdImport{OperationID: "join"}.Engage(f.Place),
		put(global, `{"goals": [{"id": "shop"}, {"id": "blog"}]}`), put(other, `{"common_runtime_root": "elsewhere", "goals": [{"id": "shop"}]}`)))
	require.NoError(t, run(f))
	if registryListsGoal(global, "shop") || !registryListsGoal(global, "blog") || !registryListsGoal(other, "shop") || pathname.Exists(f.Place.Selector()) || pathname.Exists(f.Place.WriterFence()) {
		t.Error("leave removed too little or too much")
	}

	const own = `{"goals": [{"id": "shop", "next_probe": "make probe"}]}`
	f = emptyFlow(t)
	f.Registration.Path = other
	require.NoError(t, errors.Join(selects(f, gateway.ServiceTenant), put(other, own), run(f)))
	copies, _ := filepath.Glob(filepath.Join(f.Folder.Quarantine("before-leave"), "*", "registry.json"))
	if len(copies) != 1 || registryListsGoal(other, "shop") {
		t.Fatalf("the entry is still registered, or has not one copy: %v", copies)
	}
	if text, err := os.ReadFile(copies[0]); string(text) != own {
		t.Errorf("the copy is %q: %v", text, err)
	}
}

func TestAClonesPolicyIsTakenWithoutItsStop(t *testing.T) {
	cloned, err := registry.ParseObject([]byte(`{"id": "shop", "activation": {"state": "stopped"}, "activation_state": "stopped", "role": "x"}`))
	require.NoError(t, err)
	p := project{entry: cloned}
	if entry := p.withClonedPolicy(nil); len(entry) != 1 || entry.Text("role") != "x" {
		t.Errorf("the entry is %s", entry.JSON())
	}
}
