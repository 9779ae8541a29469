package bench

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// machine is a home with Markdown Goals g0, g1 and so on, each in a project of its own.
type machine struct {
	b       *testing.B
	home    string
	backups string
	target  []string // the flags of the measured cutover
}

// newMachine registers each Goal with an entry that LoopX wrote, so that the registries have their real size.
func newMachine(b *testing.B, goals int) *machine {
	m := &machine{b: b, home: b.TempDir(), backups: b.TempDir(), target: []string{"--to=file"}}
	text, err := os.ReadFile(filepath.Join(fixture.Copy(b, "legacy/complex"), "project", ".loopx", "registry.json"))
	require.NoError(b, err)
	var entries []map[string]any
	for i := range goals {
		var written struct{ Goals []map[string]any }
		require.NoError(b, json.Unmarshal(text, &written))
		id, entry := fmt.Sprint("g", i), written.Goals[0]
		stateFile := ".loopx/goals/" + id + "/ACTIVE_GOAL_STATE.md"
		entry["id"], entry["repo"], entry["state_file"] = id, filepath.Join(m.home, id), stateFile
		m.write(id+"/"+stateFile, fixture.BakeryState)
		m.writeRegistry(id+"/.loopx/registry.json", entry)
		entry["source_registry"] = filepath.Join(m.home, id, ".loopx", "registry.json")
		entries = append(entries, entry)
	}
	m.writeRegistry(".loopx/registry.global.json", entries...)
	return m
}

func (m *machine) write(name, text string) {
	path := filepath.Join(m.home, name)
	require.NoError(m.b, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(m.b, os.WriteFile(path, []byte(text), 0o600))
}

func (m *machine) writeRegistry(name string, entries ...map[string]any) {
	text, err := json.MarshalIndent(map[string]any{"schema_version": "0.1", "common_runtime_root": filepath.Join(m.home, ".loopx"), "goals": entries}, "", "  ")
	require.NoError(m.b, err)
	m.write(name, string(text))
}

func (m *machine) run(words ...string) perf.Cost {
	m.b.Helper()
	_, cost := run(m.b, slices.Concat([]string{program(m.b, released), "--output=json", "--loopx=none"}, words), "HOME="+m.home)
	return cost
}

func (m *machine) leaveMarkdown() perf.Cost {
	return m.run("cutover", "--all", "--to=sqlite", "--writers-stopped", "--max-stall=5m", "--yes")
}

func (m *machine) exportAll() perf.Cost {
	return m.run("export", "--all", "--to=backup:"+m.backups, "--yes")
}

// BenchmarkAllGoals compares the cost of each Goal among 200 with that among 20. The target is 1.3.
func BenchmarkAllGoals(b *testing.B) {
	sums := map[string]*[2]time.Duration{"cutover-x": {}, "cutover-x-cpu": {}, "export-x": {}, "export-x-cpu": {}}
	for b.Loop() {
		for i, goals := range []int{20, 200} {
			m := newMachine(b, goals)
			syscall.Sync()
			moved := m.leaveMarkdown()
			for command, cost := range map[string]perf.Cost{"cutover": moved, "export": m.exportAll()} {
				sums[command+"-x"][i] += cost.Wall / time.Duration(goals)
				sums[command+"-x-cpu"][i] += cost.CPU / time.Duration(goals)
			}
		}
	}
	for name, sum := range sums {
		b.ReportMetric(float64(sum[1])/float64(sum[0]), name)
	}
}

// BenchmarkSurroundings compares the commands for one Goal where something around it has a usual size, and ten times
// that. The target is at most 15 times the duration, and the same downtime.
func BenchmarkSurroundings(b *testing.B) {
	for _, axis := range []struct {
		name  string
		usual int
		grow  func(m *machine, n int)
	}{
		{"runs", 500, (*machine).addRuns},
		{"migrations", 10, (*machine).addMigrations},
		{"backups", 30, (*machine).addBackups},
		{"project-files", 5000, (*machine).addProjectFiles},
		{"database-goals", 20, (*machine).addDatabaseWithGoals},
	} {
		b.Run(axis.name, func(b *testing.B) {
			measure := func(n int) map[string]time.Duration {
				m := newMachine(b, 1)
				m.leaveMarkdown()
				axis.grow(m, n)
				syscall.Sync()
				return m.timeCommands()
			}
			for b.Loop() {
				usual := measure(axis.usual)
				for name, took := range measure(10 * axis.usual) {
					b.ReportMetric(float64(took)/float64(usual[name]), name+"-x")
				}
			}
		})
	}
}

// timeCommands returns the duration of each command, and the downtime of the two moves.
func (m *machine) timeCommands() map[string]time.Duration {
	took := map[string]time.Duration{}
	for _, words := range [][]string{append([]string{"cutover", "--yes", "--max-stall=5m"}, m.target...), {"status"}, {"rollback", "--yes"}} {
		took[words[0]] = m.run(words...).Wall
	}
	stalls := goal{runtime: filepath.Join(m.home, ".loopx")}.stalls(m.b)
	took["downtime"] = stalls.Promotion.duration() + stalls.Rollback.duration()
	took["export"] = m.exportAll().Wall
	require.NoError(m.b, os.RemoveAll(filepath.Join(m.home, ".loopx")))
	require.NoError(m.b, os.RemoveAll(filepath.Join(m.home, "g0", ".loopx")))
	took["restore"] = m.run("restore", "--all", "--yes", "--accept=commands_in_backup", "--reason=benchmark", m.backups).Wall
	return took
}

func (m *machine) addRuns(n int) {
	record := `{"goal_id": "g0", "summary": "` + strings.Repeat("baked ", 200) + `"}` + "\n"
	for i := range n {
		m.write(fmt.Sprintf(".loopx/goals/g0/runs/%06d.json", i), record)
		m.write(fmt.Sprintf(".loopx/goals/g0/runs/%06d.md", i), record)
	}
	m.write(".loopx/goals/g0/runs/index.jsonl", strings.Repeat(record, n))
	m.write(".loopx/goals/g0/rollout-event-log.jsonl", strings.Repeat(record, 5*n))
}

func (m *machine) addMigrations(n int) {
	for range n / 2 {
		m.run("cutover", "--to=file", "--max-stall=5m", "--yes")
		m.run("cutover", "--to=sqlite", "--max-stall=5m", "--yes")
	}
}

func (m *machine) addBackups(n int) {
	for i := range n {
		m.run("export", "--yes", "--to=backup:"+filepath.Join(m.backups, fmt.Sprintf("g0-%04d.tar.gz", i)))
	}
}

func (m *machine) addProjectFiles(n int) {
	for i := range n {
		m.write(fmt.Sprintf("g0/src/%d/%d.go", i/50, i), "package main\n")
	}
	clitest.Local(m.b).In(filepath.Join(m.home, "g0")).Sh("git init -q && git add src && git -c user.name=test -c user.email=test@example.com commit -qm test")
}

// addDatabaseWithGoals makes the target a database into which another machine has moved n Goals.
func (m *machine) addDatabaseWithGoals(n int) {
	db := pgtest.Own(m.b).Database(m.b)
	operator := db.Role(m.b, "operator")
	_, err := pgstore.Install(m.b.Context(), pgstore.Server{DSN: db.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Operators: []string{operator}})
	require.NoError(m.b, err)
	m.b.Setenv("PGPASSWORD", db.Password())
	target := []string{fmt.Sprintf("--to=postgres://%s@127.0.0.1:%d/%s?sslmode=disable", operator, db.Port(), db.Name),
		"--accept=needs_service_runtime", "--accept=rehearsal_missing", "--reason=benchmark"}
	other := newMachine(m.b, n)
	other.leaveMarkdown()
	other.run(append([]string{"cutover", "--all", "--yes", "--max-stall=5m", "--tenant=others"}, target...)...)
	m.target = append(target, "--tenant=ours")
}
