//go:build faultinject

package crashtest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The faults in this file are real: a server is cut off or dropped, a disk is filled, a store is deleted. Only the
// moment is chosen by a command's effects.

// damageVerdicts say that data differs or was lost, or that the authority has changed.
var damageVerdicts = []string{"read_back_differs", "reread_differs", "store_not_as_bound", "candidate_diverged", "export_differs", "incident",
	"target_not_authority", "authority_not_published", "authority_not_restored", "retired_store_written", "history_defect", "target_in_the_way"}

// at has something happen just before the effect with that number.
func (m *faultedMove) at(number int, happen func()) { m.disk.from, m.disk.event = number, happen }

// followAdvice types printed commands, each time the first whose prerequisite canMeet allows, until the Goal takes
// writes and nothing is left to finish. A preview and its execution count as one command. It returns what was typed.
func (m *faultedMove) followAdvice(answer e2e.JSONResult, status []string, canMeet func(need string) bool) (typed []string) {
	m.t.Helper()
	const untilWrites, inAll = 4, 6
	for answered := map[string]bool{}; ; {
		writes := m.world.writable() != ""
		if writes {
			if now := m.disk.run(status); now.Exit == 0 && now.Facts.State != "unfinished" {
				return typed
			} else if answer.Exit == 0 {
				answer = now
			}
		}
		i := slices.IndexFunc(answer.Ways, func(w e2e.NextCommand) bool { return w.Need == "" || canMeet(w.Need) })
		if i < 0 || len(typed) == inAll || len(typed) == untilWrites && !writes {
			m.t.Fatalf("a dead end after %q: %s, and then %+v", typed, answer.ReasonCode, answer.Ways)
		}
		line := answer.Ways[i].Argv
		if answer = m.disk.run(line); answer.Exit == 0 && answer.Next != nil && slices.Contains(answer.Next.Argv, "--execute") {
			answer = m.disk.run(answer.Next.Argv)
		}
		command := strings.Join(line[slices.Index(line, e2e.CommandIn(line)):], " ")
		typed = append(typed, command)
		result := fmt.Sprint(command, answer.ReasonCode, m.world.writable())
		if answered[result] {
			m.t.Fatalf("a command repeats without progress: %q", typed)
		}
		answered[result] = true
	}
}

// remoteServer reaches a test's database through a link to the server's socket, so that it alone can be cut off.
type remoteServer struct {
	*pgtest.Database
	t         *testing.T
	link, url string
}

func (m *faultedMove) reachServerByLink() *remoteServer {
	dir, err := os.MkdirTemp("", "link")
	clitest.Must(m.t, err)
	m.t.Cleanup(func() { clitest.Must(m.t, os.RemoveAll(dir)) })
	s := &remoteServer{Database: m.world.database, t: m.t, link: filepath.Join(dir, "s")}
	s.connect()
	direct := e2e.ServerURL(s.Database)
	if s.url = strings.NewReplacer(s.Socket(), s.link, strings.ReplaceAll(s.Socket(), "/", "%2F"), strings.ReplaceAll(s.link, "/", "%2F")).Replace(direct); s.url == direct {
		m.t.Fatalf("%s names no socket", direct)
	}
	place, err := authority.NewPlace(m.world.root, fixture.HistoryGoal)
	clitest.Must(m.t, err)
	if host, _ := manifest.Open(place).LoadHost(); host.Postgres != "" { // it names the database that this one was copied from
		host.Postgres = s.url
		clitest.Must(m.t, manifest.Open(place).SaveHost(host))
	}
	return s
}

func (s *remoteServer) connect() { clitest.Must(s.t, os.Symlink(s.Socket(), s.link)) }

func (s *remoteServer) administer(statements ...string) {
	(&pgtest.Database{Cluster: s.Cluster, Name: "postgres"}).Exec(s.t, statements...)
}

func (s *remoteServer) cutOff() {
	clitest.Must(s.t, os.Remove(s.link))
	s.administer("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '" + s.Name + "'")
}

func (s *remoteServer) drop() {
	s.administer("DROP DATABASE " + s.Name + " WITH (FORCE)")
	s.t.Cleanup(func() { s.administer("DROP DATABASE IF EXISTS "+s.Name+" WITH (FORCE)", "CREATE DATABASE "+s.Name) }) // for the test's own clean-up
}

func (s *remoteServer) replace() {
	s.administer("DROP DATABASE "+s.Name+" WITH (FORCE)", "CREATE DATABASE "+s.Name)
	installIn(s.t, s.Database)
}

func installIn(t *testing.T, d *pgtest.Database) {
	t.Helper()
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: d.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	clitest.Must(t, err)
}

// line is a command of m that uses the link.
func (s *remoteServer) line(m *faultedMove, words ...string) []string {
	line := append(operator{world: m.world}.line("--lock-timeout=1s"), "--tenant=harbour", "--postgres="+s.url)
	for _, word := range words {
		line = append(line, map[bool]string{false: word, true: s.url}[word == "postgres"])
	}
	return line
}

// serverCrossings are the moves into and out of a server. A short run takes one in each direction.
func serverCrossings() (found []crashScenario) {
	names := []string{"cutover-server", "rollback-server", "files-cutover-server", "files-rollback-server", "import-server", "promote-server",
		"cutover-server-sqlite", "rollback-server-sqlite"}
	if testing.Short() {
		names = names[:2]
	}
	for _, name := range names {
		found = append(found, scenarioNamed(name))
	}
	return found
}

// eachTurningEffect runs try at each effect of a scenario that changes a store, the selector or the manifest. A short
// run takes every stride-th of all the cases that share the counter.
func eachTurningEffect(t *testing.T, c crashScenario, faults []string, counter *int, stride int, try func(m *faultedMove, fault string, effect int)) {
	t.Run(c.name, func(t *testing.T) {
		from := prepareSmallScenario(t, c)
		for i, line := range traceOf(t, c, from) {
			for _, fault := range faults {
				if !changesStoredState(line) {
					continue
				}
				if *counter++; !testing.Short() || *counter%stride == 0 {
					t.Run(fmt.Sprint(i+1, "-", fault), func(t *testing.T) { try(newFaultedMove(t, c, from), fault, i+1) })
				}
			}
		}
	})
}

// An outage is named as one. Whatever is typed while it lasts, the move succeeds afterwards.
func TestLastingFaultsOfAServerThatReturns(t *testing.T) {
	cases := 0
	for _, c := range serverCrossings() {
		eachTurningEffect(t, c, []string{"waited", "aborted"}, &cases, 7, func(m *faultedMove, operator string, effect int) {
			server := m.reachServerByLink()
			m.at(effect, server.cutOff)
			answer := m.disk.execute(server.line(m, m.crashScenario.run...))
			if slices.Contains(damageVerdicts, answer.ReasonCode) || answer.Exit != 0 && answer.Exit != 6 && answer.Exit != 7 {
				m.t.Errorf("the outage ended in %d, %s: %s", answer.Exit, answer.ReasonCode, answer.Sentence)
			}
			if operator == "aborted" {
				answer = m.disk.execute(server.line(m, "abort"))
			}
			server.connect()
			if answer.Exit == 0 { // a step may have left the Goal frozen
				answer = m.disk.run(server.line(m, "status"))
			}
			typed := m.followAdvice(answer, server.line(m, "status"), func(need string) bool { return !strings.Contains(need, "gone for good") })
			if text := strings.Join(typed, " "); strings.Contains(text, "server_lost") || strings.Contains(text, "commits_") {
				m.t.Errorf("a loss had to be accepted: %q", typed)
			}
			m.world.check(m.acknowledged)
			m.commit(m.world.writable())
			m.repeatMove()
		})
	}
}

// A server is lost for good at any point of a move, or after it. The Goal continues here, and can move to another one.
func TestLastingFaultsOfAServerThatIsGone(t *testing.T) {
	cases := 0
	for _, c := range serverCrossings() {
		eachTurningEffect(t, c, []string{"unreachable", "dropped", "replaced"}, &cases, 8, func(m *faultedMove, fault string, effect int) {
			server := m.reachServerByLink()
			m.at(effect, map[string]func(){"unreachable": server.cutOff, "dropped": server.drop, "replaced": server.replace}[fault])
			m.disk.execute(server.line(m, m.crashScenario.run...))
			m.world.database = nil
			status := server.line(m, "status")
			typed := m.followAdvice(m.disk.run(status), status, func(need string) bool { return strings.Contains(need, "gone for good") })
			m.keepOnlyWhatSurvived(typed)
			m.commit(m.world.writable())

			m.world.database = pgtest.New(m.t)
			installIn(m.t, m.world.database)
			m.crashScenario = crashScenario{run: toServer("cutover", "--max-stall", "1m"), ends: "postgresql"}
			if m.world.writable() == "legacy" {
				m.crashScenario.run = filesToServer
			}
			if stale := m.disk.run(m.line(m.crashScenario.run...)); stale.Exit != 0 && e2e.CommandIn(stale.Next.Argv) == "abort" { // a migration is open to the lost server
				m.disk.execute(stale.Next.Argv)
			}
			m.repeatMove()
		})
	}
}

// keepOnlyWhatSurvived shortens the list of acknowledged commits to those of the authority. Only the commits that
// the scenario made in the lost store may be missing, and only if a loss was accepted.
func (m *faultedMove) keepOnlyWhatSurvived(typed []string) {
	m.t.Helper()
	if kind := m.world.writable(); strings.Contains(strings.Join(typed, " "), "--accept") && m.crashScenario.run[0] == "rollback" {
		const grown = 3
		survived := m.acknowledged[:max(0, len(m.acknowledged)-grown)]
		if m.world.files {
			state, err := os.ReadFile(m.world.state())
			clitest.Must(m.t, err)
			survived = todosOf(string(state))
		} else if found := operations(m.t, m.world.path(kind)); len(found) > len(survived) {
			survived = m.acknowledged
		}
		m.acknowledged = survived
	}
	m.world.check(m.acknowledged)
}

// A local target is deleted, emptied, replaced by a new store or unreadable after the migration.
func TestLastingFaultsOfALocalTarget(t *testing.T) {
	faults := map[string]func(m *faultedMove, path string){
		"deleted":    func(*faultedMove, string) {},
		"emptied":    func(m *faultedMove, path string) { e2e.WriteFile(m.t, path, nil) },
		"unreadable": func(m *faultedMove, path string) { clitest.Must(m.t, os.Symlink(filepath.Base(path), path)) },
		"replaced": func(m *faultedMove, path string) {
			ref := driver.Ref{Kind: authority.KindSQLite, Goal: fixture.HistoryGoal, Path: path, Identity: "sqlite:0123456789abcdef0123456789abcdef"}
			if path == m.world.journal() {
				e2e.WriteFile(m.t, path, []byte("{}"))
				return
			}
			store, err := stores.Remembering().Candidate(m.t.Context(), ref)
			clitest.Must(m.t, err)
			clitest.Must(m.t, cmp.Or(store.Seal(m.t.Context()), store.Close()))
		},
	}
	for _, name := range []string{"cutover", "cutover-sqlite-file", "files-cutover", "files-cutover-journal"} {
		c := scenarioNamed(name)
		from := prepareSmallScenario(t, c)
		for fault, cause := range faults {
			t.Run(name+"/"+fault, func(t *testing.T) {
				m := newFaultedMove(t, c, from)
				m.disk.execute(m.line(c.run...))
				path := m.world.path(c.ends)
				clitest.Must(t, os.Remove(path))
				cause(m, path)
				answer := m.disk.run(m.line("status"))
				if fault == "unreadable" { // its advice is the only one that needs a hand
					if answer = m.disk.run(m.line("rollback")); slices.Contains(damageVerdicts, answer.ReasonCode) || !strings.Contains(fmt.Sprint(answer.Ways), "move it away") {
						t.Fatalf("rollback: %s, then %+v", answer.ReasonCode, answer.Ways)
					}
					clitest.Must(t, os.Remove(path))
					answer = m.disk.run(m.line("rollback"))
				}
				m.followAdvice(answer, m.line("status"), func(string) bool { return false })
				m.world.check(m.acknowledged)
				m.commit(m.world.writable())
				m.repeatMove()
			})
		}
	}
}

// A local target is deleted at any point of a move.
func TestLastingFaultsOfATargetThatVanishes(t *testing.T) {
	cases := 0
	for _, name := range []string{"cutover", "files-cutover", "cutover-sqlite-file"} {
		eachTurningEffect(t, scenarioNamed(name), []string{"deleted"}, &cases, 6, func(m *faultedMove, _ string, effect int) {
			m.at(effect, func() { _ = os.Remove(m.world.path(m.ends)) }) // it may not be there yet
			m.disk.execute(m.line(m.crashScenario.run...))
			m.followAdvice(m.disk.run(m.line("status")), m.line("status"), func(string) bool { return false })
			m.world.check(m.acknowledged)
			m.commit(m.world.writable())
			m.repeatMove()
		})
	}
}

// The disk fills up at each turning point of a move, and is freed after the command has ended.
func TestLastingFaultsOfAFullDisk(t *testing.T) {
	cases := 0
	for _, name := range []string{"cutover", "rollback", "files-cutover", "files-rollback", "cutover-sqlite-file"} {
		eachTurningEffect(t, scenarioNamed(name), []string{"full"}, &cases, 7, func(m *faultedMove, _ string, effect int) {
			filler := m.moveToSmallDisk()
			m.at(effect, func() { _ = os.WriteFile(filler, make([]byte, 8<<20), 0o600) }) // it fails when the disk is full
			answer := m.disk.execute(m.line(m.crashScenario.run...))
			clitest.Must(m.t, os.Remove(filler))
			if status := m.disk.run(m.line("status")); slices.Contains(damageVerdicts, answer.ReasonCode) || strings.Contains(status.Facts.Position, "was written to") {
				m.t.Errorf("the full disk ended in %s, and status says %q", answer.ReasonCode, status.Facts.Position)
			}
			m.followAdvice(answer, m.line("status"), func(string) bool { return true })
			m.world.check(m.acknowledged)
			m.commit(m.world.writable())
			m.repeatMove()
		})
	}
}

// moveToSmallDisk mounts a small file system over the runtime root, and returns a path on it.
func (m *faultedMove) moveToSmallDisk() string {
	root := m.world.root
	clitest.Must(m.t, os.Rename(root, root+".before"))
	clitest.Must(m.t, os.Mkdir(root, 0o700))
	if err := syscall.Mount("tmpfs", root, "tmpfs", 0, "size=8m,mode=0700"); err != nil {
		m.t.Skipf("this user cannot mount a small file system: %v", err)
	}
	m.t.Cleanup(func() { clitest.Must(m.t, syscall.Unmount(root, syscall.MNT_DETACH)) })
	clitest.Must(m.t, os.CopyFS(root, os.DirFS(root+".before")))
	return filepath.Join(root, "filler")
}
