//go:build faultinject

package crashtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// walk has the machines and databases of one sequence, and its own account of what the Goal must contain.
type walk struct {
	t                    *testing.T
	program              string
	owner, other, direct *walkMachine
	servers              map[string]*walkServer
	backups              []walkBackup
	played, transcript   []string
	writes, kills        int

	store       string          // the authority: legacy, file, sqlite, db1 or db2
	live        string          // the same, or "" while it is deleted or does not answer
	previous    string          // the authority before that
	work        []string        // the Todos that agents added and the owner has kept
	seen        []string        // those of them that the owner's commands have seen
	hasReceipt  map[string]bool // the work that has never been in Markdown files, which keep no commits
	canRollBack bool            // a rollback is certain to be possible

	retired []string // the work in the local store that such a rollback returns to

	action walkAction
}

// walkAction is the state of the action that is being played.
type walkAction struct {
	killAt       int
	prefersAbort bool
	owner        *walkMachine // before the action
	killed       bool
	accepted     []hold.Hold
	choices      [][]string // the work of each copy that the owner has asked for
	mustChoose   bool       // the Goal must have the last of them
	result       walkResult // of the last execution that was not killed
}

type walkBackup struct {
	path, store string
	work        []string
}

func newWalk(t *testing.T, origin string) *walk {
	w := &walk{t: t, program: os.Getenv("WALK_PROGRAM"), servers: map[string]*walkServer{}, hasReceipt: map[string]bool{},
		played: []string{origin}, store: origin, live: origin}
	if w.program == "" {
		w.program = checkedProgram(t)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(strings.Join(w.transcript, "\n"))
		}
		t.Logf("%d commits, %d kills; replay with: make walks WALK='%s'", w.writes, w.kills, strings.Join(w.played, " "))
	})
	w.owner, w.other, w.direct = w.newMachine("desk"), w.newMachine("laptop"), w.newMachine("direct")
	w.direct.registerGoal("---\nstatus: active\n---\n\n# Active Goal State\n\n## User Todo\n\n## Agent Todo\n\n## Next Action\n")
	w.owner.registerGoal(fixture.BakeryState)
	e2e.WriteFile(t, w.owner.leaseFile(), releasedLease(1))
	if origin != "legacy" { // without its migration folder, the Goal is like one that LoopX has put in a store
		w.require(w.perform(w.owner, w.cutoverArgs(origin)...))
		clitest.Must(t, os.RemoveAll(filepath.Join(w.owner.world.root, theFolder)))
	}
	return w
}

// play performs actions, and checks the properties after each.
func (w *walk) play(actions string) {
	for word := range strings.FieldsSeq(actions) {
		w.played = append(w.played, word)
		w.transcript = append(w.transcript, "== "+word)
		action, kill, isKilled := strings.Cut(word, "@")
		w.action = walkAction{owner: w.owner}
		if isKilled {
			kill, w.action.prefersAbort = strings.CutSuffix(kill, "-abort")
			w.action.killAt = parseNumber(w.t, kill)
		}
		verb, object, _ := strings.Cut(action, ":")
		w.act(verb, object)
		w.action.killAt = 0
		w.checkProperties()
	}
}

func (w *walk) act(verb, object string) {
	if verb == "delete" || object == w.live && (verb == "down" || verb == "deny") {
		w.status(w.owner) // a host knows of a lost store only what its last status saw
	}
	switch verb {
	case "write":
		w.write()
	case "direct":
		w.writeFromDirectHost(w.server(object))
	case "cutover":
		w.cutOver(object)
	case "rollback":
		w.rollBack()
	case "prune":
		w.require(w.execute(w.owner, []string{w.program, "--output=json", "prune", "--all", "--yes", "--accept=rollback_given_up", "--reason=space"}))
		w.retired = nil
		w.canRollBack = false
	case "backup":
		w.backUp()
	case "restore":
		w.restore(w.backups[parseNumber(w.t, object)-1])
	case "revert":
		w.revert(w.backups[parseNumber(w.t, object)-1])
	case "hand-over":
		w.handOver()
	case "take-back":
		w.takeBack()
	case "adopt":
		w.adopt(w.servers[object])
	case "delete":
		clitest.Must(w.t, os.Remove(w.owner.world.path(w.live)))
	case "down":
		w.server(object).down = true
		w.server(object).cutOff()
	case "deny":
		w.server(object).denies = true
		w.server(object).administer("ALTER ROLE " + w.server(object).role + " NOLOGIN")
	case "up":
		w.server(object).bringUp()
	default:
		w.t.Fatalf("there is no action %q", verb)
	}
}

// finish requires that a write, a cutover and its rollback succeed.
func (w *walk) finish() {
	if w.live == "" {
		w.play("rollback")
	}
	target := "sqlite"
	if w.live == target {
		target = "file"
	}
	w.play("write cutover:" + target + " rollback")
}

func (w *walk) newTodoID() string {
	w.writes++
	id := fmt.Sprintf("%s%03d", workPrefix, w.writes)
	w.hasReceipt[id] = true
	return id
}

func (w *walk) write() {
	id := w.newTodoID()
	w.work = append(slices.Clone(w.work), id)
	switch s := w.servers[w.live]; {
	case w.live == "legacy":
		w.owner.writeMarkdown(id)
		return
	case s != nil:
		commitWork(w.t, s.observer(), "postgresql", id)
	default:
		commitWork(w.t, w.owner.world, w.live, id)
	}
	w.require(w.run(w.owner, "project", "--yes")) // LoopX renders the state file after each write
}

// writeFromDirectHost commits in a database that has the Goal open. The owner's outages do not affect this host.
func (w *walk) writeFromDirectHost(s *walkServer) {
	if old := w.selectedServer(w.direct); old != s {
		r := w.perform(w.direct, "adopt", "--to", e2e.ServerURL(s.Database), "--tenant=harbour")
		if r.ReasonCode == "goal_is_here" && old != nil && old.observer().standing() == "open" {
			return
		}
		if r.Exit != 0 {
			w.t.Fatalf("the direct host cannot adopt the Goal: %s", r)
		}
	}
	id := w.newTodoID()
	commitWork(w.t, s.observer(), "postgresql", id)
	s.work = append(slices.Clone(s.work), id)
	if w.store == s.name {
		w.work = s.work
	}
}

func (w *walk) cutoverArgs(target string) []string {
	if strings.HasPrefix(target, "db") {
		return []string{"cutover", "--max-stall=5m", "--tenant=harbour", "--to", w.server(target).url,
			"--accept=needs_service_runtime", "--accept=rehearsal_missing", "--owner=ops", "--reason=test"}
	}
	return []string{"cutover", "--max-stall=5m", "--to", target}
}

func (w *walk) cutOver(target string) {
	args, s := w.cutoverArgs(target), w.servers[target]
	r := w.perform(w.owner, args...)
	if r.Exit != 0 && s != nil && s.hasReturned() && r.mentions(" adopt ") {
		w.withoutKill(func() { w.adopt(nil) })
		r = w.perform(w.owner, args...)
	}
	if r.Exit != 0 && s != nil && r.mentions("adopt --take-the-lead") {
		w.withoutKill(func() {
			w.require(w.perform(w.owner, "adopt", "--take-the-lead", "--tenant=harbour", "--postgres", s.urlFor(pgtest.Admin)))
			s.leftBy = nil
		})
		r = w.perform(w.owner, args...)
	}
	if target == w.live && r.ReasonCode == "already_authority" || r.Exit != 0 && s != nil && !s.answers() {
		return
	}
	w.canRollBack = w.require(r)
	if now := w.writableStore(w.owner); w.canRollBack && now != target {
		w.t.Fatalf("after a cutover to %s, %q takes writes", target, now)
	}
}

// withoutKill runs a command that a refusal has named, and keeps the action's kill for the command that was refused.
func (w *walk) withoutKill(prepare func()) {
	killAt := w.action.killAt
	w.action.killAt = 0
	prepare()
	w.action.killAt = killAt
}

func (w *walk) rollBack() {
	r := w.perform(w.owner, "rollback")
	source := w.servers[w.previous]
	if r.Exit != 0 && source != nil && r.mentions("URL in --postgres") {
		r = w.perform(w.owner, "rollback", "--postgres", source.url)
	}
	switch {
	case r.Exit != 0 && w.live != "" && source != nil && !source.answers():
		return
	case w.canRollBack:
		w.require(r)
	default:
		w.require(r, "wrong_phase")
	}
	w.canRollBack = false
}

func (w *walk) newBackupPath() string { return filepath.Join(w.t.TempDir(), "bakery.tar.gz") }

func (w *walk) backUp() {
	path := w.newBackupPath()
	if w.require(w.perform(w.owner, "export", "--to", "backup:"+path)) {
		w.backups = append(w.backups, walkBackup{path, w.live, w.work})
	}
}

// restore leaves the choice of history to the program, unless the store is lost.
func (w *walk) restore(b walkBackup) {
	w.action.choices = append(w.action.choices, b.work)
	restored := w.require(w.perform(w.owner, "restore", b.path), "goal_exists", "goal_in_server", "backup_outdated")
	w.action.mustChoose = restored && w.live == ""
	w.canRollBack = false
}

func (w *walk) revert(b walkBackup) {
	var refusals []string
	if w.servers[w.live] != nil {
		refusals = append(refusals, "goal_in_server")
	}
	if w.live == "legacy" && b.store == "legacy" { // neither has a history
		refusals = append(refusals, "flag_value")
	}
	if slices.Equal(b.work, w.work) {
		refusals = append(refusals, "goal_exists")
	}
	w.action.choices = append(w.action.choices, b.work)
	w.action.mustChoose = w.require(w.perform(w.owner, "restore", b.path, "--take", "backup:history"), refusals...)
	w.canRollBack = false
}

// exportHandOver returns the file of a hand-over, or "" if the command was killed and then undone.
func (w *walk) exportHandOver() string {
	path := w.newBackupPath()
	w.require(w.perform(w.owner, "export", "--to", "backup:"+path, "--hand-over"))
	if w.action.killed && w.writableStore(w.owner) != "" {
		return ""
	}
	return path
}

func (w *walk) handOver() {
	path := w.exportHandOver()
	if path == "" {
		return
	}
	w.owner, w.other = w.other, w.owner
	r := w.perform(w.owner, "restore", path)
	if r.ReasonCode == "led_elsewhere" && r.mentions(" adopt ") { // a server that the sender gave up is open
		w.withoutKill(func() { w.adopt(nil) })
		r = w.perform(w.owner, "restore", path)
	}
	w.require(r)
	w.canRollBack = false
}

func (w *walk) takeBack() {
	if w.exportHandOver() != "" {
		w.require(w.perform(w.owner, "abort"))
	}
}

// adopt continues in the server to, or without one closes a server that has returned.
func (w *walk) adopt(to *walkServer) {
	if to != nil {
		w.continueIn(to)
		return
	}
	returned := slices.DeleteFunc(w.usedServers(), func(s *walkServer) bool { return !s.hasReturned() })
	if len(returned) == 0 || w.live == "" {
		w.require(w.perform(w.owner, "adopt"), "nothing_to_adopt")
		w.canRollBack = w.canRollBack && w.live != ""
		return
	}
	for _, s := range returned {
		w.require(w.perform(s.givenUpBy, "adopt"))
	}
	for _, s := range returned {
		if !w.action.killed && s.observer().standing() == "open" {
			w.t.Fatalf("adopt has left %s open", s.name)
		}
	}
}

// continueIn must succeed if status offers it. Otherwise it may be refused.
func (w *walk) continueIn(s *walkServer) {
	offered := slices.ContainsFunc(w.status(w.owner).Ways, func(way e2e.NextCommand) bool {
		return e2e.CommandIn(way.Argv) == "adopt" && slices.Contains(way.Argv, "--to") && strings.Contains(fmt.Sprint(way.Argv), s.Name+"?")
	})
	r := w.perform(w.owner, "adopt", "--to", s.url, "--tenant=harbour")
	if r.Exit == 0 || offered {
		w.action.choices = append(w.action.choices, s.work)
		w.action.mustChoose = w.require(r)
		w.canRollBack = false
	}
}
