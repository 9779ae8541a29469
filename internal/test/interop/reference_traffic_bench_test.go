//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// BenchmarkReferenceTraffic prints the room that the reference Goal takes in PostgreSQL, and the bytes that each kind
// of work exchanges with the server. This build must also write over a slow uplink, and back up, verify and leave under
// a short statement_timeout.
func BenchmarkReferenceTraffic(b *testing.B) {
	for _, format := range []string{"v1", "v0"} {
		b.Run(format+"/now", func(b *testing.B) {
			g := newMeteredGoal(b, program(b, built), format)
			g.measureCutover()
			g.measureAgents()
			g.addTodoOverSlowUplink()
			g.db.Exec(b, "ALTER DATABASE "+g.db.Name+" SET statement_timeout = '2s'")
			g.measureBackup()
			g.measureTraffic("verify", "verify postgres --tenant acme")
			g.measureTraffic("cutover to SQLite", "cutover --to sqlite --max-stall 1h --yes")
		})
		b.Run(format+"/0.12.0", func(b *testing.B) {
			g := newMeteredGoal(b, released.Program(b, "e2b389a6", "loopx-migrate"), format)
			g.measureCutover()
			g.measureAgents()
			g.measureBackup()
		})
	}
}

// meteredGoal is a reference Goal that reaches its server through a counting proxy.
type meteredGoal struct {
	*referenceGoal
	network pgtest.Network
}

// newMeteredGoal returns the Goal in SQLite, beside a database of that format.
func newMeteredGoal(t testing.TB, program, format string) *meteredGoal {
	g := &meteredGoal{referenceGoal: newReferenceGoal(t, program)}
	g.growIn(authority.KindSQLite, referenceCommits())
	g.db = pgtest.Own(t).Database(t)
	if format == "v1" { // 0.12.0 cannot create it
		admin := clitest.Host{T: t, Stdin: fixture.Read(t, "postgresql-v1-fresh", "dump.sql")}
		admin.Run(g.db.Program("psql"), "-q", "-v", "ON_ERROR_STOP=1", g.db.DSN(pgtest.Admin)).OK(t)
	}
	g.Host = g.connectThrough(&g.network)
	g.setUp("pg install")
	return g
}

func (g *meteredGoal) connectThrough(network *pgtest.Network) clitest.Host {
	return g.With("LOOPX_MIGRATE_POSTGRES=" + g.db.URL(pgtest.Admin, network.Start(g.T, g.db.Cluster)))
}

func (g *meteredGoal) logTraffic(name string, work func()) {
	g.network.Sent.Store(0)
	g.network.Received.Store(0)
	work()
	g.T.Logf("%-17s %8d kB sent, %8d kB received", name, g.network.Sent.Load()/1000, g.network.Received.Load()/1000)
}

var sizeRows = regexp.MustCompile(`(?m)^ +(Room|Transfer|Format) .*`)

// measureTraffic logs the sizes that a command announces, its cost and its traffic.
func (g *meteredGoal) measureTraffic(name, command string) {
	var screens strings.Builder
	process := g.Command(g.argv(command + " --loopx none")...)
	process.Stdout = &screens
	g.logTraffic(name, func() {
		cost, err := perf.Run(process)
		clitest.Must(g.T, err)
		g.T.Logf("%-17s %s", name, formatCost(cost))
	})
	for _, row := range sizeRows.FindAllString(screens.String(), -1) {
		g.T.Log(row)
	}
}

func (g *meteredGoal) measureCutover() {
	source := g.ref(authority.KindSQLite)
	head, err := storeops.Query(g.T.Context(), stores.Opener{}, source, authority.History.Load)
	clitest.Must(g.T, err)
	file, err := os.Stat(source.Path)
	clitest.Must(g.T, err)
	const databaseSize = "pg_database_size(current_database())"
	before := g.db.Text(g.T, "SELECT "+databaseSize)
	g.measureTraffic("cutover", toServer+unrehearsed+" --max-stall 1h --yes")
	growth := g.db.Text(g.T, fmt.Sprintf("SELECT (%s - %s) / 1000", databaseSize, before))
	g.T.Logf("%d commits, a state of %d kB; %d kB in SQLite, %s kB in PostgreSQL",
		head.Cursor, len(head.Projection)/1000, file.Size()/1000, growth)
}

func (g *meteredGoal) measureBackup() {
	g.measureTraffic("backup", "export --yes --to backup:"+filepath.Join(g.Home, "goal.tar.gz"))
}

const addReferenceTodo = "todo add --role agent --text "

func (g *meteredGoal) measureAgents() {
	runLoopX, stop := g.startGateway(g.Host)
	defer stop()
	g.logTraffic("first todo list", func() { runLoopX("todo list") })
	g.logTraffic("todo list", func() { runLoopX("todo list") })
	g.logTraffic("should-run", func() { runLoopX("quota should-run --agent-id ana") })
	g.logTraffic("todo add", func() { runLoopX(addReferenceTodo + "Sweep") })
}

func (g *meteredGoal) addTodoOverSlowUplink() {
	uplink := &pgtest.Network{UploadRate: 4_000_000 / 8}
	runLoopX, stop := g.startGateway(g.connectThrough(uplink))
	defer stop()
	runLoopX(addReferenceTodo + "Mop")
	g.T.Logf("todo add sent %d kB at 4 Mbit/s", uplink.Sent.Load()/1000)
}

// startGateway returns a function that runs a command of LoopX through a new gateway.
func (g *meteredGoal) startGateway(host clitest.Host) (runLoopX func(command string), stop func()) {
	gateway := host.Start(g.program, "gateway", "--output=json", "--registry", g.Registry)
	gateway.AwaitText("listening")
	printed := host.RunJSON(g.program, "gateway", "--print-env", "--output=json").OK(g.T)
	script := printed.Str("facts", "environment") + `exec loopx --format json "$@" --goal-id bakery`
	runLoopX = func(command string) {
		host.Run(append([]string{"sh", "-ac", script, "agent"}, strings.Fields(command)...)...).OK(g.T)
	}
	return runLoopX, func() {
		gateway.Signal(os.Interrupt)
		gateway.Wait()
	}
}
