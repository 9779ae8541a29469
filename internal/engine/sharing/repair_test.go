package sharing

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func registryIn(home, project string) string {
	return filepath.Join(home, project, ".loopx", "registry.json")
}

// joinedHome has joined two Goals, each in a project of its name.
func joinedHome(t *testing.T) (home string) {
	home = pathname.Resolve(t.TempDir(), "")
	root := filepath.Join(home, ".loopx")
	var copies []string
	for _, id := range []string{"shop", "blog"} {
		place, err := authority.NewPlace(root, id)
		link := gateway.Link{Alias: alias, Token: "token", Registry: registryIn(home, id), Invitation: authority.DigestOf([]byte(id))}
		link.GoalID = id
		entry := fmt.Sprintf(`{"id": %q, "repo": %q, "state_file": "docs/goal.md", "next_probe": "make probe"`, id, filepath.Join(home, id))
		copies = append(copies, entry+fmt.Sprintf(`, "source_registry": %q, "synced_at": "today"}`, link.Registry))
		require.NoError(t, errors.Join(err, os.MkdirAll(filepath.Dir(place.Selector()), 0o700), fence.Select(place, link.Selection()), link.Save(place),
			put(link.Registry, fmt.Sprintf(`{"common_runtime_root": %q, "goals": [%s}]}`, root, entry)), put(filepath.Join(home, id, "docs", "goal.md"), "prose")))
	}
	require.NoError(t, put(filepath.Join(root, "registry.global.json"), `{"goals": [`+strings.Join(copies, ",")+`]}`))
	return home
}

func TestWhichGoalAJoinWithoutInvitationMeans(t *testing.T) {
	for name, c := range map[string]struct{ from, goal, registry, removed, want string }{
		"in the project":             {from: "shop", removed: "blog", want: "shop"},
		"below it":                   {from: "shop/docs", removed: "shop", want: "shop"},
		"in another folder":          {from: "new"},
		"outside, with a broken one": {removed: "blog", want: "blog"},
		"outside, with two":          {removed: "shop blog", want: "2"},
		"by id":                      {from: "shop", goal: "blog", want: "blog"},
		"by an unknown id":           {from: "shop", goal: "thesis", removed: "shop"},
		"by the project's registry":  {registry: "blog/.loopx/registry.json", want: "blog"},
		"by the machine's registry":  {registry: ".loopx/registry.global.json", removed: "shop", want: "shop"},
	} {
		home := joinedHome(t)
		for _, id := range strings.Fields(c.removed) {
			require.NoError(t, os.Remove(registryIn(home, id)))
		}
		j := Join{Choice: locate.Choice{GoalID: c.goal, Registry: pathname.Resolve(c.registry, home)}, Around: fence.Surroundings{Home: home, Folder: filepath.Join(home, c.from)}}
		found := FindMemberships(j.Choice, j.Around)
		switch err := j.UseToken(found); c.want {
		case "", "2":
			if len(found) != 2*len(c.want) || err == nil {
				t.Errorf("%s: %d Goals, %v", name, len(found), err)
			}
		default:
			if err != nil || j.Invitation.GoalID != c.want || j.Choice.Registry != registryIn(home, c.want) {
				t.Errorf("%s: %s in %s, %v", name, j.Invitation.GoalID, j.Choice.Registry, err)
			}
		}
	}
}

func TestARepairRecallsTheProjectsOwnEntry(t *testing.T) {
	home := joinedHome(t)
	require.NoError(t, os.Remove(registryIn(home, "shop")))
	j := Join{Around: fence.Surroundings{Home: home, Folder: filepath.Join(home, "shop")}}
	require.NoError(t, j.UseToken(FindMemberships(j.Choice, j.Around)))
	p, err := findProject("shop", j.Choice, j.Around)
	require.NoError(t, errors.Join(err, p.recoverEntry(j.member)))
	made, err := p.prepareTemplate(t.Context(), LoopX{Program: "absent"}, "")
	if err != nil || string(made.state) != "prose" || made.entry.Text("next_probe") != "make probe" || made.entry.Get("synced_at") != nil {
		t.Errorf("%v: the entry is %s, the state file %q", err, made.entry.JSON(), made.state)
	}

	// The token must not be copied into a second runtime root.
	p, err = findProject("shop", locate.Choice{RuntimeRoot: t.TempDir()}, j.Around)
	if require.NoError(t, err); reasonOf(p.recoverEntry(j.member)) != "two_runtime_roots" {
		t.Error("another runtime root is not refused")
	}
}

// repairOfShop returns a join without an invitation, as it stands after the comparison with the service.
func repairOfShop(t *testing.T, home string) *joinRun {
	j := &joinRun{Join: Join{OperationID: "join", Around: fence.Surroundings{Home: home, Folder: filepath.Join(home, "shop")}}}
	require.NoError(t, j.UseToken(FindMemberships(j.Choice, j.Around)))
	var err error
	j.project, err = findProject("shop", j.Choice, j.Around)
	require.NoError(t, errors.Join(err, j.project.recoverEntry(j.member)))
	j.f, j.link, j.keptDir = emptyFlow(t), j.member.link, filepath.Join(home, "kept")
	j.f.Place, j.f.Folder = j.project.Place, manifest.Open(j.project.Place)
	return j
}

func TestARepairKeepsThisHostsFiles(t *testing.T) {
	const pulled = `{"goals": [{"id": "shop", "repo": "/home/teammate/shop", "state_file": "other.md"}]}`
	home := joinedHome(t)
	require.NoError(t, put(registryIn(home, "shop"), pulled))
	j := repairOfShop(t, home)
	followed := filepath.Join(filepath.Dir(gateway.LinkPath(j.f.Place)), decisions.RecordName)
	require.NoError(t, put(followed, "this host's own stop"))
	require.NoError(t, j.switchToService(t.Context(), []byte("a new state file")))
	for path, want := range map[string]string{
		filepath.Join(home, "shop", "docs", "goal.md"): "prose",
		filepath.Join(home, "kept", "goal.md"):         "prose",
		filepath.Join(home, "kept", "registry.json"):   pulled,
		followed: "this host's own stop",
	} {
		if got, err := os.ReadFile(path); string(got) != want {
			t.Errorf("%s has %q, want %q: %v", path, got, want, err)
		}
	}
}

// The machine's registry has one entry for a Goal, which another project may have replaced.
func TestARepairTakesNoEntryOfAnotherProject(t *testing.T) {
	home := joinedHome(t)
	require.NoError(t, errors.Join(os.Remove(registryIn(home, "shop")), put(filepath.Join(home, ".loopx", "registry.global.json"),
		fmt.Sprintf(`{"goals": [{"id": "shop", "repo": %q, "state_file": "docs/goal.md", "source_registry": %q}]}`, filepath.Join(home, "blog"), registryIn(home, "blog")))))
	if p := repairOfShop(t, home).project; p.recoveredEntry != nil || p.Registration.Project != filepath.Join(home, "shop") {
		t.Errorf("the project %s got the entry %s", p.Registration.Project, p.recoveredEntry.JSON())
	}

	// A project that was deleted, and cloned again into another folder, starts with a new entry.
	home = joinedHome(t)
	clone := filepath.Join(home, "clone")
	require.NoError(t, errors.Join(os.RemoveAll(filepath.Join(home, "shop")), os.Mkdir(clone, 0o700)))
	j := Join{Choice: locate.Choice{GoalID: "shop"}, Around: fence.Surroundings{Home: home, Folder: clone}}
	require.NoError(t, j.UseToken(FindMemberships(j.Choice, j.Around)))
	p, err := findProject("shop", j.Choice, j.Around)
	if require.NoError(t, errors.Join(err, p.recoverEntry(j.member))); p.recoveredEntry != nil {
		t.Errorf("the clone got the entry %s", p.recoveredEntry.JSON())
	}
}

func TestAnInterruptedLeaveIsFoundByItsPlan(t *testing.T) {
	home := joinedHome(t)
	place, err := authority.NewPlace(filepath.Join(home, ".loopx"), "shop")
	require.NoError(t, err)
	r := request.Request{Command: "leave", OperationID: "op", Execute: true}
	plan, err := planLeave(&cutover.Flow{Place: place, Folder: manifest.Open(place)}, r)
	require.NoError(t, err)
	r.PlanDigest, err = plan.Digest()
	require.NoError(t, errors.Join(err, put(registryIn(home, "blog"), `{"goals": []}`)))
	if found, is := FindEarlierLeave(place.Root(), "", r); is {
		t.Errorf("before it began: %s", found.GoalID())
	}
	require.NoError(t, put(registryIn(home, "shop"), `{"goals": []}`))
	if found, _ := FindEarlierLeave(place.Root(), "", r); found != place {
		t.Errorf("found %q", found.GoalID())
	}
}
