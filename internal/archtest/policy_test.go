package archtest

// layer says which packages of this module a package may import, beside those in
// everyone. Names are relative to the module; "x/..." is x and all below it.
// The first layer that matches a package is its rule. Tests are free.
type layer struct{ pkg, mayImport, reason string }

const (
	// The floor: durable effects and locks, which know nothing of Goals.
	base = "internal/versioned internal/system internal/faultio internal/atomicfile internal/lockfile "
	// What a store speaks of.
	nouns = "authority authority/canonical authority/head "
	// What a Goal is made of before it has a store, and what its records mean.
	sources = "legacy coordination "
)

// everyone may import these: they change nothing, and know no command.
const everyone = "internal/capability internal/checksum internal/pathname internal/reason internal/deadline internal/diskspace internal/pgurl internal/diagnosis internal/git internal/fenceid internal/notchecked internal/hiddenstore internal/reversal"

var layers = []layer{
	{".", nouns + "rehearsal manifest fence hold position side cutover beside follow goals store store/... internal/backup internal/transfer internal/build internal/gateway internal/loopx internal/registry internal/sharedgoal internal/storename internal/reconcile internal/servertarget", "the API: it wires the engine and knows no screen"},
	{"internal/system", "", "what operating systems do differently, for whoever needs it"},
	{"internal/faultio", "internal/system", "every change passes it, so it can stand on nothing else"},
	{"internal/atomicfile", "internal/system internal/faultio", "files, without a notion of what is in them"},
	{"internal/versioned", nouns + "internal/system internal/atomicfile", "stored records, without a notion of what they mean"},
	{"internal/lockfile", "internal/system internal/faultio internal/atomicfile", "locks, without a notion of what they guard"},
	{"internal/capability", "authority", "names optional methods, and knows no store"},
	{"internal/fixture", nouns + "internal/system internal/faultio internal/atomicfile", "builds test histories from the nouns and from no store's code"},
	{"internal/pgserver", "internal/system", "starts a server and knows no schema"},
	{"internal/fixture/advicetest", "", "judges answers from outside, by the catalogue alone"},
	{"internal/fixture/clitest", "", "sees the programs from outside"},
	{"internal/fixture/damagetest", "authority side", "damages stores through the openers that a test gives it"},
	{"internal/pgtest", nouns + "internal/system internal/faultio internal/atomicfile internal/pgserver internal/fixture", "gives tests databases and knows no schema"},
	{"internal/cmdline", "internal/storename internal/screen", "reads words by a description of the commands, and knows none of them"},
	{"internal/trial", base, "tests locks and renames, and knows no Goal"},
	{"internal/systemd", "", "writes unit files, and knows no command"},
	{"internal/storename", "authority", "the spellings of the kinds of stores"},
	{"internal/loopx", nouns + base + "internal/registry legacy fence", "what each LoopX release can use, and how to run one"},
	{"internal/loopx/check", nouns + base + "internal/screen internal/plain internal/registry legacy manifest fence hold side internal/loopx internal/gateway internal/jsondiff", "compares LoopX's answers with a store, and knows no migration step"},
	{"internal/loopx/storecheck", nouns + base + "fence internal/commitdiff internal/jsondiff internal/loopx parity", "compares LoopX's store code with the stores that it is handed"},
	{"internal/jsondiff", "authority authority/canonical", "finds and words the first difference of two values"},
	{"internal/commitdiff", "authority authority/canonical internal/jsondiff", "shows a difference that others have found"},
	{"internal/failures", "authority evidence parity", "words a failed rehearsal, for the terminal and the page alike"},
	{"internal/gateway", nouns + base + "internal/validation internal/transfer/record internal/storename internal/decisions internal/parts internal/systemd internal/writable legacy manifest fence hold side", "serves the stores that it is handed; LoopX decides about Todos"},
	{"internal/sharing", nouns + "manifest legacy internal/decisions internal/transfer/record internal/system internal/screen internal/registry internal/reconcile internal/lockfile internal/atomicfile internal/parts fence hold side cutover beside goals internal/gateway internal/loopx", "invite, revoke and join, by the flow's protocol"},
	{"internal/sharedgoal", nouns + base + "internal/backup internal/validation internal/decisions internal/parts manifest fence side internal/gateway internal/screen internal/plain", "what a host lacks to work on a shared Goal"},
	{"internal/checklist", "authority manifest hold cutover evidence qualify soak internal/failures internal/loopx internal/screen internal/system", "describes a promotion's evidence, and requires none"},
	{"internal/records", "authority manifest internal/versioned", "reads the migration folder, and opens no store"},
	{"internal/history", "authority manifest hold internal/screen", "lists what the records of a migration folder say, and opens no store"},
	{"internal/reconcile", nouns + base + "internal/plain internal/records internal/transfer/record internal/diagnosis manifest fence bootstrap export hold side legacy internal/diagnosis internal/records internal/screen internal/storename", "decides which copy may take writes, for whichever command asks"},
	{"internal/demogoal", nouns + base + sources + "side", "copies a built-in Goal, and works on it as an agent would"},
	{"internal/registry", base + "authority/canonical", "adds a Goal to a registry of LoopX and removes it, under LoopX's locks"},
	{"internal/parts", "authority internal/registry", "the table of a Goal's parts, which reads and writes nothing"},
	{"internal/decisions", nouns + base + "legacy fence hold side internal/parts internal/registry internal/screen", "the owner's decisions as files, without the network or LoopX"},
	{"internal/validation", nouns + base + "legacy internal/parts", "validation commands as files, without the network or LoopX"},
	{"internal/advice", "hold internal/diagnosis", "chooses a remedy from the cause alone, and knows no Goal"},
	{"internal/diagnosis", "authority internal/diagnosis", "explains the errors of all stores, and so knows none of them"},
	{"internal/plain", base + "authority hold internal/gateway internal/loopx", "installs the hook in LoopX's environment, and knows no migration"},
	{"internal/backup", nouns + base + "manifest internal/parts export fence hold internal/registry internal/screen", "reads and writes backups, and opens no store"},
	{"internal/discovery", nouns + base + "internal/registry internal/transfer/record manifest fence hold goals", "the one search for all Goals of a machine; it changes nothing"},
	{"internal/transfer/record", nouns + base + "manifest hold", "the intent of a restore or hand-over, for the engine to see"},
	{"internal/transfer", nouns + base + "internal/records internal/gateway internal/parts legacy manifest fence bootstrap export hold position side cutover goals internal/backup internal/loopx/... internal/reconcile internal/registry internal/screen internal/transfer/record internal/validation internal/records", "restores and hand-overs go by the flow's protocol"},
	{"internal/wording", nouns + "parity fence manifest hold cutover internal/screen internal/sharedgoal", "renders plans and results, and decides nothing"},
	{"internal/request", "authority hold position internal/screen", "the fields of a request, for the API and the command line alike"},
	{"internal/servertarget", "internal/reconcile internal/plain internal/lockfile authority manifest fence hold side store/pgstore internal/storename", "tells two databases apart, which the engine cannot: it knows one server"},
	{"internal/fenceid", "", "the form of a fence's id, without a notion of what is fenced"},
	{"internal/notchecked", "", "keeps the writer and the reader of a stored name together"},
	{"internal/diskspace", "internal/system internal/screen", "compares two sizes, and words them as every screen does"},
	{"internal/build", "evidence", "names this build as evidence does"},
	{"internal/ending", "manifest position", "reads from the manifest what an operation did"},
	{"internal/writable", nouns + base + "manifest side internal/screen internal/diagnosis internal/diagnosis", "tests whether a store would take a write, and makes none"},
	{"internal/fixture/released", "internal/fixture", "builds earlier releases from their own source"},
	{"internal/platformtest/...", "internal/pgserver", "provides a server to tests that run under Wine"},
	{"internal/hiddenstore", "authority legacy manifest fence hold internal/registry internal/storename", "looks for a store where the registry does not lead, and opens none"},
	{"internal/reversal", "authority manifest", "reads from the manifests where a rollback leads"},
	{"internal/strict", "hold cutover", "judges a status that it is handed"},
	{"internal/...", "internal/system internal/faultio internal/atomicfile", "internal packages serve all layers and so belong to none"},

	{"authority/canonical", "", "a value's form depends on nothing"},
	{"authority", "authority/canonical", "the nouns; whatever they imported, all would import"},
	{"authority/head", "authority authority/canonical", "what a head says, whichever store holds it"},
	{"legacy", nouns + base + "internal/registry coordination", "reads LoopX's files into the nouns"},
	{"coordination", nouns, "the meaning of records, without a place where they are kept"},
	{"manifest", nouns + base, "the record of a migration knows no stage: the stages write to it"},

	{"fence", nouns + base + sources + "internal/records internal/storename internal/registry internal/diagnosis manifest", stages},
	{"bootstrap", nouns + base + sources + "manifest", stages},
	{"parity", nouns + base + sources + "manifest internal/jsondiff internal/commitdiff", stages},
	{"export", nouns + base + sources + "manifest", stages},
	{"evidence", nouns + base + "manifest parity witness", "what is checked offline, without a store: it reads records and opens nothing"},
	{"evidence/...", nouns + base + "manifest parity evidence witness hold internal/failures internal/history", "what people read of the evidence"},
	{"witness", "authority", "a verifier that shared code with the import could not contradict it: it takes the nouns and nothing else"},
	{"workload", nouns + "coordination", "chooses what agents ask for; what it means says package coordination, and where it is kept, nobody"},
	{"canary", nouns + base + "coordination", "agents and their judge; they are handed a store and know nothing of migrations"},
	{"canary/arms", nouns + base + "internal/pgserver hold side cutover canary demo", "makes Goals ready for the canary: the one that is marked for it, or disposable copies"},
	{"soak", nouns + base + "internal/systemd manifest coordination workload bootstrap export hold side canary canary/arms evidence/page", "endurance of a store: it is handed what opens stores, and knows nothing of migrations"},
	{"programs", "internal/loopx store/sqlitestore", "asks what is installed here, and of the stores only which SQLite LoopX admits"},
	{"hold", nouns + base + sources + "internal/diagnosis internal/trial manifest fence bootstrap", "says why a step may not run: it opens no store and changes nothing"},
	{"position", "internal/records internal/advice internal/storename internal/diagnosis authority manifest fence hold parity internal/diagnosis", "says where a Goal stands and what leads on, from facts alone: it can neither look nor change anything"},
	{"side", nouns + base + sources + "internal/history internal/commitdiff internal/jsondiff internal/records internal/diagnosis manifest fence bootstrap parity export hold internal/diagnosis internal/records", "what a kind of store does on the line, without knowing who walks it"},
	{"cutover", nouns + base + sources + "internal/history internal/records internal/records internal/registry internal/plain internal/validation internal/request evidence writer internal/transfer/record internal/ending internal/gateway internal/sharedgoal internal/writable internal/loopx/... internal/diagnosis internal/reconcile internal/screen internal/trial manifest fence bootstrap parity export hold position side internal/records internal/diagnosis", "the flow puts the stages in order"},
	{"beside", nouns + base + sources + "internal/records internal/records internal/transfer/record internal/parts internal/storename internal/gateway internal/reconcile internal/registry manifest fence bootstrap export hold side cutover internal/diagnosis internal/records internal/screen", "commands that move no authority go by the flow's protocol"},
	{"follow", nouns + base + "manifest bootstrap hold side cutover", "keeps a copy close behind a live source: it goes by the record that the flow keeps, and moves no authority"},
	{"rehearsal", nouns + base + sources + "internal/gateway internal/loopx/... manifest fence bootstrap parity export hold side cutover evidence witness internal/jsondiff internal/failures", "runs the flow and changes nothing about it"},

	{"writer", nouns + base + sources + "manifest fence bootstrap parity export hold side", "writes to a Goal as LoopX does, and knows no migration that could let it through"},
	{"demo", nouns + base + sources + ". internal/demogoal internal/pgserver internal/screen manifest fence bootstrap parity export hold side cutover writer store/pgstore testdata/fixtures", "tells the flow's story on a Goal of its own; of the stores it knows one, to prepare the server that it starts"},
	{"qualify", nouns + base + "manifest coordination workload hold side evidence evidence/page", "measures stores that it is handed, on Goals that it makes up; it knows no migration"},
	{"report", nouns + base + sources + "internal/checklist qualify soak internal/history manifest fence hold side cutover evidence rehearsal", "reads what a migration left and hands it to the evidence; it changes no Goal"},
	{"ladder", nouns + "internal/system internal/faultio internal/atomicfile internal/loopx internal/pgserver manifest hold side evidence demo testdata/fixtures", "tries the program from outside: what it knows of a Goal is where LoopX's files are"},

	{"store/storetest", nouns + "internal/fixture", "one suite for all stores, so it may know none of them"},
	{"store/filestore", nouns + base, stores},
	{"store/sqlitestore", nouns + base, stores},
	{"store/pgstore", nouns + base, stores},
	{"store/nokvstore", nouns + base, stores},
	{"store/legacystore", nouns + "internal/system legacy", "shows the legacy files as a history; what they mean, package legacy says alone"},
	{"store", nouns + base + "internal/storename legacy export bootstrap hold side witness store/legacystore store/filestore store/sqlitestore store/pgstore store/nokvstore", "opens what a side asks for, through the interfaces it defines; only the programs and the root package import it"},

	{"interop", "", "holds tests alone, and they drive the built program"},
	{"bench", "", "holds benchmarks alone, and they drive the built program"},
	{"testdata/fixtures", "", "embeds the Goals that demo copies: data, no code"},
	{"goals", nouns + "internal/transfer/record manifest fence hold cutover", "finds the Goal that is meant: it reads LoopX's registry and asks the flow, and changes nothing"},
	{"view", nouns + "internal/history internal/advice internal/commitdiff internal/storename internal/versioned internal/ending internal/wording internal/lockfile internal/screen " + sources + "manifest fence bootstrap parity hold position side cutover follow goals evidence canary ladder soak programs qualify store/pgstore internal/failures internal/plain", "puts results into words and tables: it is handed them, and opens nothing"},
	{"answer", nouns + "coordination internal/advice internal/diagnosis internal/lockfile internal/commitdiff internal/diagnosis internal/request internal/system internal/wording internal/screen manifest fence parity hold position cutover follow goals view store/pgstore", "how a command ends, for people and programs: it is handed what was found, and writes to no store"},
	{"scripts/...", "", "packs what the build made: it knows no package of the program"},
	{"fleet", "", "the nouns of a fleet, which knows a Goal by its name alone"},
	{"fleet/wave", "fleet", "decides what begins next, from facts alone"},
	{"fleet/ledger", "fleet hold", "the one place with the fleet's SQL"},
	{"fleet/ledger/ledgertest", "fleet fleet/ledger hold internal/pgtest", "gives tests a fleet, with its roles"},
	{"fleet/internal/jobs", "fleet", "the River settings that the server and the agents share"},
	{"fleet/child", "fleet hold internal/coprocess internal/system", "runs loopx-migrate as people do: a fleet knows no other way to a Goal"},
	{"fleet/agent", "internal/coprocess authority fence goals manifest fleet/internal/jobs fleet fleet/ledger fleet/child hold " + base, "what happens on one host"},
	{"fleet/control", "manifest fleet/internal/jobs fleet fleet/ledger fleet/wave hold evidence", "what people ask for, and what follows from it by itself"},
	{"fleet/board", "fleet/control fleet/internal/jobs fleet fleet/ledger hold evidence internal/screen", "shows a fleet, and steers it only through package control"},
	{"fleet/report", "fleet fleet/board hold evidence evidence/page " + base, "writes a plan's story into a folder, and needs no database to check it"},
	{"fleet/demo", "fleet fleet/... hold demo internal/pgserver " + base, "a fleet on one machine, of disposable Goals"},
	{"cmd/internal/words", "internal/cmdline", "describes the commands of both programs"},
	{"cmd/loopx-fleet", "internal/build internal/storename fleet fleet/... hold internal/screen internal/cmdline internal/pgserver cmd/internal/words " + base, "the top of a fleet; what a migration is, its agents' programs know"},

	{"cmd/...", "internal/strict internal/checklist internal/history internal/advice internal/discovery internal/servertarget internal/commitdiff internal/plain internal/transfer internal/backup internal/coprocess internal/demogoal internal/registry internal/request . internal/diagnosis internal/reconcile internal/build internal/gateway internal/loopx/... internal/sharedgoal internal/sharing internal/storename internal/trial internal/wording cmd/internal/words " + nouns + base + "internal/pgserver internal/screen internal/cmdline internal/config " + sources + "manifest fence bootstrap parity export hold position side cutover follow goals programs view answer beside rehearsal evidence evidence/... witness canary canary/arms soak writer demo ladder report qualify store/... testdata/fixtures internal/failures", "the top: it opens the stores and hands them down"},
}

const (
	stages = "what one stage learnt reaches the next through the manifest, so that it survives a crash in between"
	stores = "a store that knew another could make their answers agree"
)

// library is a module that only some packages may import, outside tests.
type library struct{ module, onlyIn, reason string }

// A library without a row here may not be imported: what is taken in has to be said.
var libraries = []library{
	{"modernc.org/sqlite", "store/sqlitestore", "one driver, one place that knows its pragmas and its locks"},
	{"github.com/jackc/pgx", "store/pgstore internal/pgserver internal/pgtest fleet/ledger internal/loopx/storecheck", "one driver, one place for each schema that knows its codes; pgtest starts the server it is tested with"},
	{"github.com/jackc/pgservicefile", "internal/pgurl", "reads the service file as the driver does"},
	{"github.com/riverqueue/river", "fleet/...", "the queue of a fleet's jobs"},
	{"riverqueue.com/riverui", "fleet/board", "River's own page"},
	{"github.com/VictoriaMetrics/metrics", "fleet/board", "writes what Prometheus reads"},
	{"github.com/urfave/cli", "cmd/...", "flags end at the command line"},
	{"github.com/xrash/smetrics", "internal/cmdline", "how alike two words are; urfave/cli has it too, and always suggests something"},
	{"github.com/olekukonko/tablewriter", "internal/screen", "tables are for people; below cmd there are values"},
	{"github.com/sergi/go-diff", "internal/commitdiff", "a text difference explains a mismatch and decides nothing"},
	{"github.com/rogpeppe/go-internal", "ladder internal/transfer", "runs the scripts of claims, as go test runs those of the command line; its diff shows what a restore would change"},
	{"github.com/google/uuid", "...", "LoopX's names of temporary files, locks and migrations hold UUIDs"},
	{"github.com/moby/sys/user", "manifest", "who a user id is says /etc/passwd; os/user without cgo believes $USER"},
	{"golang.org/x/sys", "internal/system internal/fixture/systemtest internal/gateway", "what package os does not offer: a socket's peer, locks, renames that replace nothing, file systems"},
	{"pgregory.net/rapid", "store/storetest internal/fixture", "the suite that stores are tested with draws histories"},
	{"github.com/go-json-experiment/json", "internal/fixture/nokvtest", "the NoKV of the tests reads requests of megabytes"},
	{"golang.org/x/text", "internal/backup", "names that some file systems take for the same"},
	{"golang.org/x/term", "internal/screen", "whether somebody looks at the terminal"},
	{"github.com/mattn/go-isatty", "cmd/...", "whether somebody looks at the terminal"},
	{"github.com/go-analyze/charts", "evidence/page", "a curve is drawn for people and decides nothing"},
	{"github.com/mattn/go-runewidth", "cmd/...", "how wide a cell of a table is"},
}

// effects are what changes durable state. They belong to internal/faultio, which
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
	{"internal/faultio", "", "os.* (*os.File).* " + module + "/internal/system.*", "the seam itself"},
	{"cmd/loopx-fleet", "main.go", "os.Exit", "the one exit: every deferred release has run by then"},
	{"cmd/loopx-migrate", "main.go", "os.Exit", "the one exit: every deferred release has run by then"},
	{"canary/arms", "", "os.MkdirTemp", "disposable folders, which no crash can hurt"},
	{"ladder", "", "os.MkdirTemp os.CopyFS", "disposable copies, which no crash can hurt"},
	{"ladder", "process.go", "os.Chmod os.Lchown", "gives a disposable copy to a second user"},
	{"fleet/demo", "", "os.MkdirTemp", "disposable hosts, which no crash can hurt"},
	{"internal/demogoal", "", "os.MkdirTemp", "a disposable copy, which no crash can hurt"},
	{"internal/fixture/perf", "", "os.Open os.ReadFile", "reads /proc"},
	{"witness", "", "os.ReadFile", "shares no code with the program, which has opened the same files before it"},
	{"internal/system", "unnamed.go", "github.com/loopx-project/loopx-migrate/internal/system.Remove", "a file that exists only to time flushes"},
	{"internal/plain", "install.go", "os.Chmod", "sets the modes that the loader requires; installing again repeats it"},
	{"internal/sharing", "project.go", "os.MkdirTemp os.RemoveAll", "a disposable project in which LoopX shows its defaults"},
	{"rehearsal", "", "os.MkdirTemp os.RemoveAll", "disposable copies, which no crash can hurt"},
	{"store/sqlitestore", "snapshot.go", "os.MkdirTemp os.RemoveAll", "a private copy to read from: a crash leaves litter in the temporary folder, never state"},
	{"scripts/notices", "", "os.ReadFile log.Fatal", "prints a file of a release"},
	{"scripts/sbom", "", "os.* log.Fatal", "writes a file of a release"},
	{"internal/atomicfile", "replace_like.go", "os.Lchown", "sets the owner of a temporary file before the seam renames it"},
	{"internal/loopx", "session.go", "os.*", "a disposable home for LoopX"},
	{"internal/loopx/check", "turn_trial.go", "os.*", "a disposable copy of the Goal"},
	{"internal/loopx/storecheck", "damage.go", "os.*", "disposable stores, which it damages on purpose"},
	{"internal/loopx/check", "trial.go", "os.*", "a disposable copy of the Goal"},
	{"internal/gateway", "", "os.Chmod os.Chtimes os.Mkdir* os.Remove*", "sockets and the hook, which hold no state of a Goal"},
	{"internal/fixture/released", "", "os.*", "a cache for tests"},
	{"internal/platformtest/withpostgres", "", "log.Fatal", "the main function of a test tool"},
	{"internal/fixture", "", "os.*", "lays out test Goals in a test's own folder"},
	{"internal/fixture/clitest", "", "os.*", "collects output in temporary files"},
	{"internal/fixture/damagetest", "", "os.*", "damages stores in a test's own folder"},
	{"internal/fixture/browsertest", "", "os.*", "keeps pictures in a test's own folder"},
	{"internal/pgserver", "", "os.*", "lays out a disposable server in a temporary folder"},
	{"internal/pgtest", "", "os.*", "lays out a test server in a test's own folder"},
	{"internal/fixture/nokvtest", "", "os.*", "keeps documents in a test's own folder, in a process of its own"},
	{"store/storetest", "", "os.*", "spoils stores in a test's own folder"},
}

// docException lists well-known methods whose comment would say nothing new.
const docException = "String Error Unwrap Is As Len Less Swap"
