package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// workspace is a home that is a copy of a case. Commands run in one of its folders, so they need no flags.
type workspace struct{ clitest.Host }

const (
	bakeryState  = "/.codex/goals/bakery/ACTIVE_GOAL_STATE.md"
	bakeryLeases = "runtime/goals/bakery/task-leases/"
	leaveFiles   = " --to sqlite: --writers-stopped --handoff-mode soft_claim"
	moveFiles    = "cutover" + leaveFiles
	plainBakery  = "81-project-renamed-after-the-move"
)

func newWorkspace(t *testing.T, name string) *workspace {
	t.Parallel()
	host := clitest.Host{T: t, Home: fixture.Case(t, name)}
	s := &workspace{host.With("XDG_CONFIG_HOME=", "LOOPX_MIGRATE_CONFIG=")}
	s.Dir = s.path("project")
	clitest.Must(s.T, os.MkdirAll(s.path("runtime"), 0o700))
	return s
}

func (s *workspace) path(name string) string { return filepath.Join(s.Home, name) }

func (s *workspace) read(name string) string {
	s.T.Helper()
	text, err := os.ReadFile(s.path(name))
	clitest.Must(s.T, err)
	return string(text)
}

func (s *workspace) write(name, text string) { WriteFile(s.T, s.path(name), []byte(text)) }

func (s *workspace) edit(name, old, text string) {
	s.T.Helper()
	if !strings.Contains(s.read(name), old) {
		s.T.Fatalf("%s lacks %q", name, old)
	}
	s.write(name, strings.ReplaceAll(s.read(name), old, text))
}

// follow runs a command and those that it prints until it is done. Each of holds must be raised on the way.
func (s *workspace) follow(command string, holds ...string) {
	s.T.Helper()
	args := strings.Fields("--output=json " + command)
	for tries := 1; ; tries++ {
		out := RunOn(s.Host, args...).Text
		var o JSONResult
		clitest.Must(s.T, json.Unmarshal([]byte(out), &o))
		holds = slices.DeleteFunc(holds, func(code string) bool {
			return slices.ContainsFunc(o.Facts.Holds, func(h hold.Hold) bool { return h.Code == code })
		})
		if o.Status == "done" && len(holds) == 0 {
			return
		}
		if o.Next == nil || tries == 3 || !slices.Contains(o.Next.Argv, strings.Fields(command)[0]) {
			s.T.Fatalf("%q does not lead on, or lacks the holds %q\n%s", args, holds, out)
		}
		args = o.Next.Argv[1:]
	}
}

func (s *workspace) absent(name string) {
	s.T.Helper()
	if _, err := os.Lstat(s.path(name)); !errors.Is(err, os.ErrNotExist) {
		s.T.Errorf("%s exists: %v", name, err)
	}
}

func TestLocationOneIDInTwoProjects(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newWorkspace(t, "80-one-goal-id-in-two-projects")
	s.Dir = s.path("garden")
	garden := fixture.TreeHash(t, s.path("garden"))
	for _, command := range []string{"inspect", moveFiles} {
		s.RunCLI(command).Want(t, 3, "goal_id_shared", s.path("garden/.codex"), s.path("bakery/.codex"), "another id")
	}
	s.RunCLI(moveFiles+" --accept goal_id_shared --owner ops --reason test").Want(t, 2, "hold_accepted_by_record")
	clitest.Must(t, os.Rename(s.path("bakery"), s.path("gone")))
	s.RunCLI(moveFiles).OK(t)
	clitest.Must(t, os.Rename(s.path("gone"), s.path("bakery")))
	s.Dir = s.path("bakery")
	s.follow(moveFiles)
	s.Dir = s.path("garden")
	s.RunCLI("status").Want(t, 6, "another project's state file")
	clitest.Must(t, os.Rename(s.path("bakery"), s.path("gone"))) // garden is still not its new name
	s.RunCLI("rollback").Want(t, 3, "two_state_files")
	s.RunCLI("project").Want(t, 3, "two_state_files")
	fixture.Unchanged(t, s.path("garden"), garden)
}

func TestLocationOneIDAlsoHoldsTheProjectThatTheMachineLists(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newWorkspace(t, "80-one-goal-id-in-two-projects")
	s.Dir = s.path("bakery")
	const log = "runtime/goals/project-goal-goal/rollout-event-log.jsonl"
	s.write(log, `{"event_kind": "todo_add", "goal_id": "project-goal-goal", "todo_id": "todo_hose"}`+"\n")
	before := fixture.TreeHash(t, s.Home)

	for _, command := range []string{"inspect", moveFiles, moveFiles + " --yes"} {
		s.RunCLI(command).Want(t, 3, "goal_id_shared", s.path("garden/.codex"), s.path("bakery/.codex"))
	}
	fixture.Unchanged(t, s.Home, before)

	// A plain copy names the same state file, and without the other project the Todo was only deleted by hand.
	clitest.Must(t, os.RemoveAll(s.path("garden")))
	clitest.Must(t, os.CopyFS(s.path("copy"), os.DirFS(s.path("bakery"))))
	s.RunCLI(moveFiles + " --accept goal_id_unchecked --reason test --yes").OK(t)
}

func TestLocationRenamedProjectInEachPhase_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	steps := []string{"freeze" + leaveFiles, "import", "compare", "promote", "rollback"}
	for _, steps := range [][]string{steps, {steps[0], "abort"}} {
		t.Run(steps[len(steps)-1], func(t *testing.T) {
			s := newWorkspace(t, plainBakery)
			before := s.read("project" + bakeryState)
			s.follow(steps[0])
			folder := "project"
			for _, step := range steps[1:] {
				old := folder
				folder = "shop-" + step
				s.Dir = s.path(folder)
				clitest.Must(t, os.Rename(s.path(old), s.path(folder)))
				s.RunCLI(step).Want(t, 3, "state_folder_missing")
				s.edit(folder+"/.loopx/registry.json", s.path(old), s.path(folder))
				s.RunCLI("--runtime-root ../runtime "+step).Want(t, 3, "state_folder_missing", "--registry")
				s.follow(step)
				s.absent(old)
			}
			s.RunCLI("status").OK(t)
			if after := s.read(folder + bakeryState); after != before {
				t.Errorf("the state file is now\n%s", after)
			}
		})
	}
}

func TestLocationCopiedProjectIsRefused(t *testing.T) {
	s := newWorkspace(t, plainBakery)
	s.follow(moveFiles)
	s.Dir = s.path("shop")
	clitest.Must(t, os.CopyFS(s.path("shop"), os.DirFS(s.path("project"))))
	s.edit("shop/.loopx/registry.json", s.path("project"), s.path("shop"))
	s.RunCLI("rollback").Want(t, 3, "two_state_files", s.path("project"+bakeryState), s.path("shop"+bakeryState))
}

func TestLocationRelativeRootThroughALink(t *testing.T) {
	s := newWorkspace(t, "83-relative-root-through-a-link")
	s.Dir = s.path("worktree")
	clitest.Must(t, errors.Join(os.Mkdir(s.path("project/.local"), 0o700), os.MkdirAll(s.path("worktree/.local"), 0o700),
		os.Symlink("../project/.loopx", s.path("worktree/.loopx"))))
	s.follow(moveFiles)
	s.RunCLI("--output=json status --registry ../project/flat.json").Want(t, 0, `"state": "promoted"`)
	s.RunCLI("--output=json status --runtime-root ../project/.local").Want(t, 0, `"state": "promoted"`)
	clitest.Must(t, os.Remove(s.path("worktree/.local"))) // still empty
}

func TestLocationDatabasesOnAnotherDisk(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newWorkspace(t, "84-databases-on-another-disk")
	disks := slices.DeleteFunc([]string{"/dev/shm", "/var/tmp"}, func(dir string) bool { return system.SameMount(dir, s.Home) })
	if len(disks) == 0 {
		t.Skip("there is no second file system")
	}
	other, err := os.MkdirTemp(disks[0], "loopx-migrate-test-")
	clitest.Must(t, err)
	t.Cleanup(func() { clitest.Must(t, os.RemoveAll(other)) })
	clitest.Must(t, os.Symlink(other, s.path("runtime/authority")))
	s.RunCLI(moveFiles).
		Want(t, 3, "different_file_systems", "authority/sqlite-v0", "authority-transition/loopx-migrate")
	s.RunCLI("freeze"+leaveFiles).Want(t, 3, "different_file_systems")

	own := s.path("runtime/authority-transition/loopx-migrate") // the remedy that the hold names
	clitest.Must(t, errors.Join(os.Mkdir(other+"/own", 0o700), os.MkdirAll(filepath.Dir(own), 0o700), os.Symlink(other+"/own", own)))
	s.follow(moveFiles)

	databases := other + "/sqlite-v0"
	clitest.Must(t, errors.Join(os.CopyFS(s.path("db"), os.DirFS(databases)), os.Rename(databases, other+"/aside"), os.Symlink(s.path("db"), databases)))
	s.RunCLI("status").Want(t, 0, "Rollback is blocked")
	s.RunCLI("rollback").Want(t, 3, "different_file_systems")
	clitest.Must(t, errors.Join(os.Remove(databases), os.Rename(other+"/aside", databases)))
	s.follow("rollback")
}

func TestLocationTodoTypedByHand(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newWorkspace(t, "85-one-todo-typed-by-hand")
	before := s.read("project" + bakeryState)
	s.follow(moveFiles)
	s.RunCLI("status").OK(t)
	s.follow("project")
	if shown := s.read("project" + bakeryState); strings.Count(shown, "todo_id=") != 4 || !strings.Contains(shown, "todo_id=todo_75198af37e0e") {
		t.Errorf("the store shows\n%s", shown)
	}
	s.follow("rollback")
	if after := s.read("project" + bakeryState); after != before {
		t.Errorf("the state file is now\n%s", after)
	}
}

func TestLocationCloneOfAGoalInAStore(t *testing.T) {
	s := newWorkspace(t, "86-clone-of-a-goal-that-has-a-store")
	_, revision, _ := strings.Cut(s.read("project"+bakeryState), "provider_revision=")
	s.RunCLI("inspect").Want(t, 3, "state_file_shows_store", strings.Fields(revision)[0])
	s.follow("cutover --to sqlite: --writers-stopped", "state_file_shows_store")
	s.RunCLI("--output=json manifest show").Want(t, 0, "state_file_shows_store")
	s.RunCLI("status").OK(t)
}

func TestLocationConfigAsTyped(t *testing.T) {
	s := newWorkspace(t, "87-config-as-people-type-it")
	s.Dir = s.Home
	s.RunCLI("--registry=~/project/.loopx/registry.json status").Want(t, 0, "bakery")
	s.RunCLI("--registry broken.json status").Want(t, 3, s.path("broken.json"), ": line ")
	for _, form := range []string{"tilde", "quotes", "comment", "bom"} {
		s.Host = s.With("XDG_CONFIG_HOME=" + s.path(form))
		s.RunCLI("status").Want(t, 0, "bakery")
	}
	s.edit("bom/loopx-migrate/config", "project", "typo")
	s.RunCLI("status").Want(t, 3, s.path("typo/.loopx/registry.json"), s.path("bom/loopx-migrate/config"))
	s.edit("bom/loopx-migrate/config", "= ", `= "`)
	s.RunCLI("status").Want(t, 2, "line 1", "closing quote")
}

func TestLocationRuntimeRootNotThereYet(t *testing.T) {
	s := newWorkspace(t, "89-runtime-root-not-there-yet")
	clitest.Must(t, os.Remove(s.path("runtime")))
	s.RunCLI(moveFiles).Want(t, 3, "mkdir -p '"+s.path("runtime"))
	s.RunCLI(moveFiles+" --registry .loopx/none.json").Want(t, 3, "mkdir -p '"+s.path(".loopx"))
	s.RunCLI(moveFiles+" --registry .loopx/windows.json").
		Want(t, 3, "Windows paths", "common_runtime_root, repo, state_file")
	clitest.Must(t, os.Mkdir(s.path(".loopx"), 0o700))
	s.follow(moveFiles + " --registry .loopx/none.json")
}

func TestLocationFileKeepsLineEndsOwnerAndMode(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newWorkspace(t, "90-line-ends-changed-after-the-move")
	const state = "project" + bakeryState
	before, owner := s.read(state), os.Geteuid()
	if owner == 0 {
		owner = 4321
	}
	clitest.Must(t, errors.Join(os.Chmod(s.path(state), 0o666), os.Chown(s.path(state), owner, -1)))
	s.follow(moveFiles)
	s.follow("project")
	s.edit(state, "\n", "\r\n")
	s.RunCLI("status").OK(t)
	s.follow("rollback")
	info, err := os.Stat(s.path(state))
	clitest.Must(t, err)
	if file, _ := system.Of(info); s.read(state) != strings.ReplaceAll(before, "\n", "\r\n") || info.Mode().Perm() != 0o666 || file.UID != owner {
		t.Errorf("mode %v, owner %d, text %q", info.Mode(), file.UID, s.read(state))
	}
}

func TestLocationHomeThatCannotBeEntered(t *testing.T) {
	s := newWorkspace(t, "91-home-that-cannot-be-entered")
	s.write("open/.config/loopx-migrate/config", "")
	if os.Geteuid() == 0 {
		s.Attr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 4321, Gid: 4321}}
		copyProgram(t, s.path("loopx-migrate"))
		s.Host = s.With("PATH=" + s.Home + ":" + os.Getenv("PATH"))
		clitest.Local(t).Run("chown", "-R", "4321", filepath.Dir(s.Home)).OK(t)
	}
	clitest.Must(t, errors.Join(os.Mkdir(s.path("closed"), 0), os.Chmod(s.path("open/.config/loopx-migrate/config"), 0)))
	for _, home := range []string{s.path("closed"), os.DevNull} {
		s.Host = s.With("HOME=" + home)
		s.RunCLI("version").OK(t)
		s.RunCLI("status --registry .loopx/registry.json").OK(t)
	}
	s.Host = s.With("HOME=" + s.path("open"))
	s.RunCLI("status").Want(t, 2, "LOOPX_MIGRATE_CONFIG=off")
}

func TestLocationLitterChangesNothing_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newWorkspace(t, plainBakery)
	clitest.Must(t, os.MkdirAll(s.path(bakeryLeases+".lifecycle-fences"), 0o700))
	for i, step := range []string{moveFiles, "rollback", "freeze" + leaveFiles, "abort"} {
		clitest.Must(t, filepath.WalkDir(s.Home, func(path string, entry os.DirEntry, err error) error {
			if err != nil || strings.HasPrefix(entry.Name(), "._") || strings.HasSuffix(path, "~") {
				return err
			}
			litter := []string{path + "~", filepath.Join(filepath.Dir(path), "._"+entry.Name())}
			if entry.IsDir() {
				litter = []string{path + "/.DS_Store", path + "/Thumbs.db", path + "/._todo_oven.json"}
			}
			for _, name := range litter {
				WriteFile(t, name, []byte{0, 5, byte(i)})
			}
			return nil
		}))
		s.RunCLI("--output=json --runtime-root ../runtime grants").OK(t) // there is still only one Goal
		s.follow(step)
	}
	s.RunCLI("status").OK(t)
}

func TestLocationAmbiguousEntryHidesNoOtherGoal(t *testing.T) {
	s := newWorkspace(t, plainBakery)
	s.edit("project/.loopx/registry.json", `"goals": [`, `"goals": [{"id": "twin", "repo": "/a", "state_file": "s"}, {"id": "twin", "repo": "/b", "state_file": "s"},`)
	s.RunCLI("--goal-id twin status").Want(t, 3, "registry_ambiguous", "/a/s", "/b/s")
	s.RunCLI("--output=json goals").Want(t, 6, "registry_ambiguous", "bakery")
}

func TestWorkOutsideTheAuthority(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const state, lease = "project" + bakeryState, bakeryLeases + "todo_oven.json"
	work := func(t *testing.T, s *workspace) {
		s.write(lease, `{"schema_version": "task_lease_v0", "goal_id": "bakery", "todo_id": "todo_oven", "owner": "ana", "idempotency_key": "k",
			"write_scopes": [], "version": 1, "status": "active", "expires_at": "2999-01-01T00:00:00Z"}`)
		s.RunCLI("status").Want(t, 6, "leased todo_oven")
		s.edit(lease, "active", "released")
		s.edit(state, "todo_oven status=open", "todo_oven status=done evidence=by-old")
		s.RunCLI("--output=json status").Want(t, 6, "work_outside_authority", "changed todo_oven")
		s.RunCLI("cutover --to file:").Want(t, 3, "work_outside_authority")
	}
	t.Run("kept", func(t *testing.T) {
		s := newWorkspace(t, plainBakery)
		s.follow(moveFiles)
		work(t, s)
		s.RunCLI("status").Want(t, 6, "run rollback")
		newer := s.read(state) + s.read(lease)
		s.follow("rollback", "newer_files_kept")
		s.RunCLI("manifest verify").OK(t)
		if s.read(state)+s.read(lease) != newer {
			t.Errorf("the files were changed:\n%s", s.read(state))
		}
		s.follow(moveFiles)
		s.RunCLI("status").OK(t)
	})
	t.Run("replaced", func(t *testing.T) {
		s := newWorkspace(t, plainBakery)
		before := s.read(state)
		s.follow(moveFiles)
		s.follow("project")
		work(t, s)
		s.follow("rollback", "state_file_edited", "lease_files_written")
		if s.absent(lease); s.read(state) != before {
			t.Errorf("the state file is\n%s", s.read(state))
		}
	})
}

func TestFileLimits(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const state = "project" + bakeryState
	for i, c := range []struct{ file, text, limit string }{
		{state, "", "16 MiB"}, {state + ".lock", "", "1 MiB"}, {bakeryLeases + "todo_oven.json", "", "1 MiB"}, {"project/.loopx/registry.json", "", "1024 MiB"},
		{state, "- [ ] " + strings.Repeat("x", 1<<20), "1 MiB a line"},
		{state, strings.Repeat("\r", 1_000_001), "1000000 lines"},
		{state, strings.Repeat("- [ ] x\n", 50_001), "50000 Todos"},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			s := newWorkspace(t, plainBakery)
			if s.write(c.file, c.text); c.text == "" {
				clitest.Must(t, os.Truncate(s.path(c.file), 8<<30))
			}
			s.RunCLI("inspect").Want(t, 3, filepath.Base(c.file), "limit of "+c.limit)
			s.RunCLI(moveFiles).Want(t, 3, "limit of "+c.limit)
		})
	}
}
