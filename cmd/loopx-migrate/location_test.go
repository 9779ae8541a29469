package main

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

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// workspace is a copy of a case, and the folder of it in which commands run without flags.
type workspace struct {
	t        *testing.T
	dir, cwd string
	env      []string
	user     *syscall.Credential
}

const (
	bakeryState  = "/.codex/goals/bakery/ACTIVE_GOAL_STATE.md"
	bakeryLeases = "runtime/goals/bakery/task-leases/"
	leaveFiles   = " --to sqlite: --writers-stopped --handoff-mode soft_claim"
	moveFiles    = "cutover" + leaveFiles
	plainBakery  = "81-project-renamed-after-the-move"
)

func newWorkspace(t *testing.T, name string) *workspace {
	t.Parallel()
	s := &workspace{t: t, dir: fixture.Case(t, name), cwd: "project"}
	clitest.Must(s.t, os.MkdirAll(s.path("runtime"), 0o700))
	return s
}

func (s *workspace) path(name string) string { return filepath.Join(s.dir, name) }

func (s *workspace) read(name string) string {
	s.t.Helper()
	text, err := os.ReadFile(s.path(name))
	clitest.Must(s.t, err)
	return string(text)
}

func (s *workspace) write(name, text string) { writeFile(s.t, s.path(name), []byte(text)) }

func (s *workspace) edit(name, old, text string) {
	s.t.Helper()
	if !strings.Contains(s.read(name), old) {
		s.t.Fatalf("%s lacks %q", name, old)
	}
	s.write(name, strings.ReplaceAll(s.read(name), old, text))
}

func (s *workspace) run(args ...string) clitest.Result {
	s.t.Helper()
	h := clitest.Host{T: s.t, Home: s.dir, Dir: s.path(s.cwd)}.With("XDG_CONFIG_HOME=", "LOOPX_MIGRATE_CONFIG=").With(s.env...)
	if s.user == nil {
		return runOn(h, args...)
	}
	h.Attr = &syscall.SysProcAttr{Credential: s.user}
	return h.Run(append([]string{s.path("loopx-migrate")}, args...)...)
}

// expectOutput demands an exit status and phrases on the terminal, however they are wrapped.
func (s *workspace) expectOutput(exit int, command string, phrases ...string) {
	s.t.Helper()
	r := s.run(strings.Fields(command)...)
	joined := func(text string) string { return strings.Join(strings.Fields(text), "") }
	if r.Exit != exit || slices.ContainsFunc(phrases, func(p string) bool { return !strings.Contains(joined(r.Text), joined(p)) }) {
		s.t.Errorf("want exit status %d and %q\n%s", exit, phrases, r)
	}
}

// follow runs a command and those that it prints until it is done. Each of holds must be raised on the way.
func (s *workspace) follow(command string, holds ...string) {
	s.t.Helper()
	args := strings.Fields("--output=json " + command)
	for tries := 1; ; tries++ {
		out := s.run(args...).Text
		var o jsonResult
		clitest.Must(s.t, json.Unmarshal([]byte(out), &o))
		holds = slices.DeleteFunc(holds, func(code string) bool {
			return slices.ContainsFunc(o.Facts.Holds, func(h hold.Hold) bool { return h.Code == code })
		})
		if o.Status == "done" && len(holds) == 0 {
			return
		}
		if o.Next == nil || tries == 3 || !slices.Contains(o.Next.Argv, strings.Fields(command)[0]) {
			s.t.Fatalf("%q does not lead on, or lacks the holds %q\n%s", args, holds, out)
		}
		args = o.Next.Argv[1:]
	}
}

func (s *workspace) absent(name string) {
	s.t.Helper()
	if _, err := os.Lstat(s.path(name)); !errors.Is(err, os.ErrNotExist) {
		s.t.Errorf("%s exists: %v", name, err)
	}
}

func TestLocationOneIDInTwoProjects(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newWorkspace(t, "80-one-goal-id-in-two-projects")
	s.cwd = "garden"
	garden := fixture.TreeHash(t, s.path("garden"))
	for _, command := range []string{"inspect", moveFiles} {
		s.expectOutput(3, command, "goal_id_shared", s.path("garden/.codex"), s.path("bakery/.codex"), "another id")
	}
	s.expectOutput(2, moveFiles+" --accept goal_id_shared --owner ops --reason test", "hold_accepted_by_record")
	clitest.Must(s.t, os.Rename(s.path("bakery"), s.path("gone")))
	s.expectOutput(0, moveFiles)
	clitest.Must(s.t, os.Rename(s.path("gone"), s.path("bakery")))
	s.cwd = "bakery"
	s.follow(moveFiles)
	s.cwd = "garden"
	s.expectOutput(6, "status", "another project's state file")
	clitest.Must(s.t, os.Rename(s.path("bakery"), s.path("gone"))) // garden is still not its new name
	s.expectOutput(3, "rollback", "two_state_files")
	s.expectOutput(3, "project", "two_state_files")
	fixture.Unchanged(t, s.path("garden"), garden)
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
			for _, step := range steps[1:] {
				old := s.cwd
				s.cwd = "shop-" + step
				clitest.Must(s.t, os.Rename(s.path(old), s.path(s.cwd)))
				s.expectOutput(3, step, "state_folder_missing")
				s.edit(s.cwd+"/.loopx/registry.json", s.path(old), s.path(s.cwd))
				s.expectOutput(3, "--runtime-root ../runtime "+step, "state_folder_missing", "--registry")
				s.follow(step)
				s.absent(old)
			}
			s.expectOutput(0, "status")
			if after := s.read(s.cwd + bakeryState); after != before {
				t.Errorf("the state file is now\n%s", after)
			}
		})
	}
}

func TestLocationCopiedProjectIsRefused(t *testing.T) {
	s := newWorkspace(t, plainBakery)
	s.follow(moveFiles)
	s.cwd = "shop"
	clitest.Must(s.t, os.CopyFS(s.path("shop"), os.DirFS(s.path("project"))))
	s.edit("shop/.loopx/registry.json", s.path("project"), s.path("shop"))
	s.expectOutput(3, "rollback", "two_state_files", s.path("project"+bakeryState), s.path("shop"+bakeryState))
}

func TestLocationRelativeRootThroughALink(t *testing.T) {
	s := newWorkspace(t, "83-relative-root-through-a-link")
	s.cwd = "worktree"
	clitest.Must(s.t, errors.Join(os.Mkdir(s.path("project/.local"), 0o700), os.MkdirAll(s.path("worktree/.local"), 0o700),
		os.Symlink("../project/.loopx", s.path("worktree/.loopx"))))
	s.follow(moveFiles)
	s.expectOutput(0, "--output=json status --registry ../project/flat.json", `"state": "promoted"`)
	s.expectOutput(0, "--output=json status --runtime-root ../project/.local", `"state": "promoted"`)
	clitest.Must(s.t, os.Remove(s.path("worktree/.local"))) // still empty
}

func TestLocationDatabasesOnAnotherDisk(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newWorkspace(t, "84-databases-on-another-disk")
	disks := slices.DeleteFunc([]string{"/dev/shm", "/var/tmp"}, func(dir string) bool { return system.SameMount(dir, s.dir) })
	if len(disks) == 0 {
		t.Skip("there is no second file system")
	}
	other, err := os.MkdirTemp(disks[0], "loopx-migrate-test-")
	clitest.Must(s.t, err)
	t.Cleanup(func() { clitest.Must(s.t, os.RemoveAll(other)) })
	clitest.Must(s.t, os.Symlink(other, s.path("runtime/authority")))
	s.expectOutput(3, moveFiles, "different_file_systems", "authority/sqlite-v0", "authority-transition/loopx-migrate")
	s.expectOutput(3, "freeze"+leaveFiles, "different_file_systems")

	own := s.path("runtime/authority-transition/loopx-migrate") // the remedy that the hold names
	clitest.Must(s.t, errors.Join(os.Mkdir(other+"/own", 0o700), os.MkdirAll(filepath.Dir(own), 0o700), os.Symlink(other+"/own", own)))
	s.follow(moveFiles)

	databases := other + "/sqlite-v0"
	clitest.Must(s.t, errors.Join(os.CopyFS(s.path("db"), os.DirFS(databases)), os.Rename(databases, other+"/aside"), os.Symlink(s.path("db"), databases)))
	s.expectOutput(0, "status", "Rollback is blocked")
	s.expectOutput(3, "rollback", "different_file_systems")
	clitest.Must(s.t, errors.Join(os.Remove(databases), os.Rename(other+"/aside", databases)))
	s.follow("rollback")
}

func TestLocationTodoTypedByHand(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newWorkspace(t, "85-one-todo-typed-by-hand")
	before := s.read("project" + bakeryState)
	s.follow(moveFiles)
	s.expectOutput(0, "status")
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
	s.expectOutput(3, "inspect", "state_file_shows_store", strings.Fields(revision)[0])
	s.follow("cutover --to sqlite: --writers-stopped", "state_file_shows_store")
	s.expectOutput(0, "--output=json manifest show", "state_file_shows_store")
	s.expectOutput(0, "status")
}

func TestLocationConfigAsTyped(t *testing.T) {
	s := newWorkspace(t, "87-config-as-people-type-it")
	s.cwd = "."
	s.expectOutput(0, "--registry=~/project/.loopx/registry.json status", "bakery")
	s.expectOutput(3, "--registry broken.json status", s.path("broken.json"), ": line ")
	for _, form := range []string{"tilde", "quotes", "comment", "bom"} {
		s.env = []string{"XDG_CONFIG_HOME=" + s.path(form)}
		s.expectOutput(0, "status", "bakery")
	}
	s.edit("bom/loopx-migrate/config", "project", "typo")
	s.expectOutput(3, "status", s.path("typo/.loopx/registry.json"), s.path("bom/loopx-migrate/config"))
	s.edit("bom/loopx-migrate/config", "= ", `= "`)
	s.expectOutput(2, "status", "line 1", "closing quote")
}

func TestLocationRuntimeRootNotThereYet(t *testing.T) {
	s := newWorkspace(t, "89-runtime-root-not-there-yet")
	clitest.Must(s.t, os.Remove(s.path("runtime")))
	s.expectOutput(3, moveFiles, "mkdir -p '"+s.path("runtime"))
	s.expectOutput(3, moveFiles+" --registry .loopx/none.json", "mkdir -p '"+s.path(".loopx"))
	s.expectOutput(3, moveFiles+" --registry .loopx/windows.json", "Windows paths", "common_runtime_root, repo, state_file")
	clitest.Must(s.t, os.Mkdir(s.path(".loopx"), 0o700))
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
	clitest.Must(s.t, errors.Join(os.Chmod(s.path(state), 0o666), os.Chown(s.path(state), owner, -1)))
	s.follow(moveFiles)
	s.follow("project")
	s.edit(state, "\n", "\r\n")
	s.expectOutput(0, "status")
	s.follow("rollback")
	info, err := os.Stat(s.path(state))
	clitest.Must(s.t, err)
	if file, _ := system.Of(info); s.read(state) != strings.ReplaceAll(before, "\n", "\r\n") || info.Mode().Perm() != 0o666 || file.UID != owner {
		t.Errorf("mode %v, owner %d, text %q", info.Mode(), file.UID, s.read(state))
	}
}

func TestLocationHomeThatCannotBeEntered(t *testing.T) {
	s := newWorkspace(t, "91-home-that-cannot-be-entered")
	s.write("open/.config/loopx-migrate/config", "")
	if os.Geteuid() == 0 {
		s.user = &syscall.Credential{Uid: 4321, Gid: 4321}
		copyProgram(t, s.path("loopx-migrate"))
		clitest.Local(t).Run("chown", "-R", "4321", filepath.Dir(s.dir)).OK(t)
	}
	clitest.Must(s.t, errors.Join(os.Mkdir(s.path("closed"), 0), os.Chmod(s.path("open/.config/loopx-migrate/config"), 0)))
	for _, home := range []string{s.path("closed"), os.DevNull} {
		s.env = []string{"HOME=" + home}
		s.expectOutput(0, "version")
		s.expectOutput(0, "status --registry .loopx/registry.json")
	}
	s.env = []string{"HOME=" + s.path("open")}
	s.expectOutput(2, "status", "LOOPX_MIGRATE_CONFIG=off")
}

func TestLocationLitterChangesNothing_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newWorkspace(t, plainBakery)
	clitest.Must(s.t, os.MkdirAll(s.path(bakeryLeases+".lifecycle-fences"), 0o700))
	for i, step := range []string{moveFiles, "rollback", "freeze" + leaveFiles, "abort"} {
		clitest.Must(s.t, filepath.WalkDir(s.dir, func(path string, entry os.DirEntry, err error) error {
			if err != nil || strings.HasPrefix(entry.Name(), "._") || strings.HasSuffix(path, "~") {
				return err
			}
			litter := []string{path + "~", filepath.Join(filepath.Dir(path), "._"+entry.Name())}
			if entry.IsDir() {
				litter = []string{path + "/.DS_Store", path + "/Thumbs.db", path + "/._todo_oven.json"}
			}
			for _, name := range litter {
				writeFile(t, name, []byte{0, 5, byte(i)})
			}
			return nil
		}))
		s.expectOutput(0, "--output=json --runtime-root ../runtime grants") // there is still only one Goal
		s.follow(step)
	}
	s.expectOutput(0, "status")
}

func TestLocationAmbiguousEntryHidesNoOtherGoal(t *testing.T) {
	s := newWorkspace(t, plainBakery)
	s.edit("project/.loopx/registry.json", `"goals": [`, `"goals": [{"id": "twin", "repo": "/a", "state_file": "s"}, {"id": "twin", "repo": "/b", "state_file": "s"},`)
	s.expectOutput(3, "--goal-id twin status", "registry_ambiguous", "/a/s", "/b/s")
	s.expectOutput(6, "--output=json goals", "registry_ambiguous", "bakery")
}

func TestWorkOutsideTheAuthority(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const state, lease = "project" + bakeryState, bakeryLeases + "todo_oven.json"
	work := func(s *workspace) {
		s.write(lease, `{"schema_version": "task_lease_v0", "goal_id": "bakery", "todo_id": "todo_oven", "owner": "ana", "idempotency_key": "k",
			"write_scopes": [], "version": 1, "status": "active", "expires_at": "2999-01-01T00:00:00Z"}`)
		s.expectOutput(6, "status", "leased todo_oven")
		s.edit(lease, "active", "released")
		s.edit(state, "todo_oven status=open", "todo_oven status=done evidence=by-old")
		s.expectOutput(6, "--output=json status", "work_outside_authority", "changed todo_oven")
		s.expectOutput(3, "cutover --to file:", "work_outside_authority")
	}
	t.Run("kept", func(t *testing.T) {
		s := newWorkspace(t, plainBakery)
		s.follow(moveFiles)
		work(s)
		s.expectOutput(6, "status", "run rollback")
		newer := s.read(state) + s.read(lease)
		s.follow("rollback", "newer_files_kept")
		s.expectOutput(0, "manifest verify")
		if s.read(state)+s.read(lease) != newer {
			t.Errorf("the files were changed:\n%s", s.read(state))
		}
		s.follow(moveFiles)
		s.expectOutput(0, "status")
	})
	t.Run("replaced", func(t *testing.T) {
		s := newWorkspace(t, plainBakery)
		before := s.read(state)
		s.follow(moveFiles)
		s.follow("project")
		work(s)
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
				clitest.Must(s.t, os.Truncate(s.path(c.file), 8<<30))
			}
			s.expectOutput(3, "inspect", filepath.Base(c.file), "limit of "+c.limit)
			s.expectOutput(3, moveFiles, "limit of "+c.limit)
		})
	}
}
