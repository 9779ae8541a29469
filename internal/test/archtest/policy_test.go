package archtest

// library is a module that only some packages may import, outside tests.
type library struct{ module, onlyIn, reason string }

// A library without a row here may not be imported: what is taken in has to be said.
var libraries = []library{
	{"modernc.org/sqlite", "internal/store/sqlitestore", "one driver, one place that knows its pragmas and its locks"},
	{"github.com/jackc/pgx", "internal/store/pgstore internal/postgres/pgserver internal/postgres/pgdial internal/test/pgtest internal/fleet/ledger internal/loopx/storecheck", "one driver, one place for each schema that knows its codes; pgtest starts the server it is tested with"},
	{"github.com/jackc/pgservicefile", "internal/postgres/pgurl", "reads the service file as the driver does"},
	{"github.com/riverqueue/river", "internal/fleet/...", "the queue of a fleet's jobs"},
	{"riverqueue.com/riverui", "internal/fleet/board", "River's own page"},
	{"github.com/VictoriaMetrics/metrics", "internal/fleet/board", "writes what Prometheus reads"},
	{"github.com/urfave/cli", "cmd/... internal/cli/argparse", "flags end at the command line"},
	{"github.com/xrash/smetrics", "internal/cli/argparse",
		"how alike two words are; urfave/cli has it too, and always suggests something"},
	{"github.com/olekukonko/tablewriter", "internal/cli/screen internal/text/human", "tables, and how wide a text is"},
	{"github.com/sergi/go-diff", "internal/format/commitdiff",
		"a text difference explains a mismatch and decides nothing"},
	{"github.com/rogpeppe/go-internal", "internal/selftest/ladder internal/engine/transfer", "runs the scripts of claims, as go test runs those of the command line; its diff shows what a restore would change"},
	{"github.com/moby/sys/user", "manifest", "who a user id is says /etc/passwd; os/user without cgo believes $USER"},
	{"golang.org/x/sys", "internal/system internal/test/fixture/systemtest internal/loopx/gateway", "what package os does not offer: a socket's peer, locks, renames that replace nothing, file systems"},
	{"golang.org/x/tools", "internal/test/...", "type-checks what would take minutes to compile"},
	{"pgregory.net/rapid", "internal/test/storetest", "the suite that stores are tested with draws histories"},
	{"golang.org/x/text", "internal/goal/backup", "names that some file systems take for the same"},
	{"golang.org/x/term", "internal/cli/screen internal/system", "whether somebody looks at the terminal"},
	{"github.com/go-analyze/charts", "internal/evidence/page", "a curve is drawn for people and decides nothing"},
}

// effects are what changes durable state. They belong to internal/system/faultio, which
// alone can break them on purpose; elsewhere no test could ask what a crash leaves.
var effects = []string{
	"os.Rename", "os.WriteFile", "os.Create", "os.CreateTemp", "os.Remove", "os.RemoveAll",
	"os.Mkdir", "os.MkdirAll", "os.MkdirTemp", "os.Link", "os.Symlink", "os.Truncate",
	"os.Chmod", "os.Chown", "os.Lchown", "os.Chtimes", "os.CopyFS", "os.OpenRoot",
	"(*os.File).Sync", "(*os.File).Truncate", "(*os.File).Chmod",
	"syscall.Rename", "syscall.Unlink", "syscall.Fsync", "syscall.Ftruncate", "syscall.Open",
	"golang.org/x/sys/unix.Rename", "golang.org/x/sys/unix.Renameat", "golang.org/x/sys/unix.Renameat2",
	"golang.org/x/sys/unix.Unlink", "golang.org/x/sys/unix.Fsync", "golang.org/x/sys/unix.Fdatasync",
	"golang.org/x/sys/unix.Ftruncate", "golang.org/x/sys/unix.Open", "golang.org/x/sys/unix.Openat",
	module + "/internal/system.Rename", module + "/internal/system.Remove",
	// Only with flags that write; see writes in rules_test.go.
	"os.OpenFile",
	// No effects, but a named pipe in the place of a file would hold them for ever: internal/system has both.
	"os.Open", "os.ReadFile",
}

// endings leave deferred unlocks undone, so a process ends in one place.
var endings = []string{
	"os.Exit", "syscall.Exit", "runtime.Goexit",
	"log.Fatal", "log.Fatalf", "log.Fatalln", "(*log.Logger).Fatal", "(*log.Logger).Fatalf", "(*log.Logger).Fatalln",
}

// exception allows a package a few of effects or endings. An empty file means any.
type exception struct{ pkg, file, functions, reason string }

var exceptions = []exception{
	{"internal/system", "", "os.Open os.OpenFile os.ReadFile os.Rename os.Remove os.RemoveAll (*os.File).Sync golang.org/x/sys/unix.*", "what the seam calls"},
	{"internal/system/faultio", "", "os.* (*os.File).* " + module + "/internal/system.*", "the seam itself"},
	{"cmd/loopx-fleet", "main.go", "os.Exit", "the one exit: every deferred release has run by then"},
	{"cmd/loopx-migrate", "main.go", "os.Exit", "the one exit: every deferred release has run by then"},
	{"internal/selftest/canary/arms", "", "os.MkdirTemp", "disposable folders, which no crash can hurt"},
	{"internal/selftest/ladder", "", "os.MkdirTemp os.CopyFS", "disposable copies, which no crash can hurt"},
	{"internal/selftest/ladder", "process.go", "os.Chmod os.Lchown", "gives a disposable copy to a second user"},
	{"internal/fleet/demo", "", "os.MkdirTemp", "disposable hosts, which no crash can hurt"},
	{"internal/goal/demogoal", "", "os.MkdirTemp", "a disposable copy, which no crash can hurt"},
	{"internal/test/fixture/perf", "", "os.Open os.ReadFile", "reads /proc"},
	{"internal/store/witness", "", "os.ReadFile",
		"shares no code with the program, which has opened the same files before it"},
	{"internal/system", "unnamed.go", "github.com/loopx-project/loopx-migrate/internal/system.Remove", "a file that exists only to time flushes"},
	{"internal/loopx/hook", "install.go", "os.Chmod",
		"sets the modes that the loader requires; installing again repeats it"},
	{"internal/engine/sharing", "project.go", "os.MkdirTemp os.RemoveAll",
		"a disposable project in which LoopX shows its defaults"},
	{"rehearsal", "", "os.MkdirTemp os.RemoveAll", "disposable copies, which no crash can hurt"},
	{"internal/store/sqlitestore", "snapshot.go", "os.MkdirTemp os.RemoveAll", "a private copy to read from: a crash leaves litter in the temporary folder, never state"},
	{"internal/engine/localcopy", "", "os.Chtimes", "a sign of life for monitors, which each poll sets again"},
	{"scripts/notices", "", "os.ReadFile log.Fatal", "prints a file of a release"},
	{"scripts/sbom", "", "os.* log.Fatal", "writes a file of a release"},
	{"internal/system/atomicfile", "replace_like.go", "os.Lchown", "sets the owner of a temporary file before the seam renames it"},
	{"internal/loopx", "session.go", "os.*", "a disposable home for LoopX"},
	{"internal/loopx/check", "turn_trial.go", "os.*", "a disposable copy of the Goal"},
	{"internal/loopx/storecheck", "damage.go", "os.*", "disposable stores, which it damages on purpose"},
	{"internal/loopx/check", "trial.go", "os.*", "a disposable copy of the Goal"},
	{"internal/loopx/gateway", "", "os.Chmod os.Chtimes os.Mkdir* os.Remove*",
		"sockets and the hook, which hold no state of a Goal"},
	{"internal/test/fixture/released", "", "os.*", "a cache for tests"},
	{"internal/test/platformtest/withpostgres", "", "log.Fatal", "the main function of a test tool"},
	{"internal/test/platformtest/crosscheck", "", "log.Fatal", "the main function of a test tool"},
	{"internal/test/fixture", "", "os.*", "lays out test Goals in a test's own folder"},
	{"internal/test/fixture/clitest", "", "os.*", "collects output in temporary files"},
	{"internal/test/fixture/damagetest", "", "os.*", "damages stores in a test's own folder"},
	{"internal/test/fixture/browsertest", "", "os.*", "keeps pictures in a test's own folder"},
	{"internal/postgres/pgserver", "", "os.*", "lays out a disposable server in a temporary folder"},
	{"internal/test/pgtest", "", "os.*", "lays out a test server in a test's own folder"},
	{"internal/test/fixture/nokvtest", "", "os.*", "keeps documents in a test's own folder, in a process of its own"},
	{"internal/test/storetest", "", "os.*", "spoils stores in a test's own folder"},
}

// docException lists well-known methods whose comment would say nothing new.
const docException = "String Error Unwrap Is As Len Less Swap"
