package archtest

// layer says which packages of this module a package may import, beside those in
// everyone. Names are relative to the module; "x/..." is x and all below it.
// The first layer that matches a package is its rule. Tests are free.
type layer struct{ pkg, mayImport, reason string }

const (
	// The floor: durable effects and locks, which know nothing of Goals.
	base = "internal/records/versioned internal/system internal/system/faultio internal/system/atomicfile internal/system/lockfile "
	// What a store speaks of.
	nouns = "authority authority/canonical authority/head "
	// What a Goal is made of before it has a store, and what its records mean.
	sources = "legacy coordination "
)

// everyone may import these: they change nothing, and know no command.
const everyone = "internal/stores/capability internal/verify/checksum internal/system/pathname internal/failure/reason internal/postgres/deadline internal/system/diskspace internal/postgres/pgurl internal/failure/diagnosis internal/system/git internal/records/fenceid internal/verify/notchecked internal/stores/hiddenstore internal/records/reversal"

var layers = []layer{
	{".", nouns + "rehearsal manifest fence hold position side cutover beside follow goals store store/... internal/recovery/backup internal/recovery/transfer internal/build internal/sharing/gateway internal/loopx internal/loopx/registry internal/sharing/sharedgoal internal/stores/storename internal/recovery/reconcile internal/postgres/servertarget", "the API: it wires the engine and knows no screen"},
	{"internal/system", "", "what operating systems do differently, for whoever needs it"},
	{"internal/system/faultio", "internal/system", "every change passes it, so it can stand on nothing else"},
	{"internal/system/atomicfile", "internal/system internal/system/faultio", "files, without a notion of what is in them"},
	{"internal/records/versioned", nouns + "internal/system internal/system/atomicfile", "stored records, without a notion of what they mean"},
	{"internal/system/lockfile", "internal/system internal/system/faultio internal/system/atomicfile", "locks, without a notion of what they guard"},
	{"internal/stores/capability", "authority", "names optional methods, and knows no store"},
	{"internal/test/fixture", nouns + "internal/system internal/system/faultio internal/system/atomicfile", "builds test histories from the nouns and from no store's code"},
	{"internal/postgres/pgserver", "internal/system", "starts a server and knows no schema"},
	{"internal/test/fixture/advicetest", "", "judges answers from outside, by the catalogue alone"},
	{"internal/test/fixture/clitest", "", "sees the programs from outside"},
	{"internal/test/fixture/damagetest", "authority side", "damages stores through the openers that a test gives it"},
	{"internal/pgtest", nouns + "internal/system internal/system/faultio internal/system/atomicfile internal/postgres/pgserver internal/test/fixture", "gives tests databases and knows no schema"},
	{"internal/cli/cmdline", "internal/stores/storename internal/cli/screen", "reads words by a description of the commands, and knows none of them"},
	{"internal/system/trial", base, "tests locks and renames, and knows no Goal"},
	{"internal/system/systemd", "", "writes unit files, and knows no command"},
	{"internal/stores/storename", "authority", "the spellings of the kinds of stores"},
	{"internal/loopx", nouns + base + "internal/loopx/registry legacy fence", "what each LoopX release can use, and how to run one"},
	{"internal/loopx/check", nouns + base + "internal/cli/screen internal/sharing/plain internal/loopx/registry legacy manifest fence hold side internal/loopx internal/sharing/gateway internal/verify/jsondiff", "compares LoopX's answers with a store, and knows no migration step"},
	{"internal/loopx/storecheck", nouns + base + "fence internal/verify/commitdiff internal/verify/jsondiff internal/loopx parity", "compares LoopX's store code with the stores that it is handed"},
	{"internal/verify/jsondiff", "authority authority/canonical", "finds and words the first difference of two values"},
	{"internal/verify/commitdiff", "authority authority/canonical internal/verify/jsondiff", "shows a difference that others have found"},
	{"internal/verify/failures", "authority evidence parity", "words a failed rehearsal, for the terminal and the page alike"},
	{"internal/sharing/gateway", nouns + base + "internal/loopx/validation internal/recovery/transfer/record internal/stores/storename internal/sharing/decisions internal/loopx/parts internal/system/systemd internal/stores/writable legacy manifest fence hold side", "serves the stores that it is handed; LoopX decides about Todos"},
	{"internal/sharing", nouns + "manifest legacy internal/sharing/decisions internal/recovery/transfer/record internal/system internal/cli/screen internal/loopx/registry internal/recovery/reconcile internal/system/lockfile internal/system/atomicfile internal/loopx/parts fence hold side cutover beside goals internal/sharing/gateway internal/loopx", "invite, revoke and join, by the flow's protocol"},
	{"internal/sharing/sharedgoal", nouns + base + "internal/recovery/backup internal/loopx/validation internal/sharing/decisions internal/loopx/parts manifest fence side internal/sharing/gateway internal/cli/screen internal/sharing/plain", "what a host lacks to work on a shared Goal"},
	{"internal/verify/checklist", "authority manifest hold cutover evidence qualify soak internal/verify/failures internal/loopx internal/cli/screen internal/system", "describes a promotion's evidence, and requires none"},
	{"internal/records", "authority manifest internal/records/versioned", "reads the migration folder, and opens no store"},
	{"internal/records/history", "authority manifest hold internal/cli/screen", "lists what the records of a migration folder say, and opens no store"},
	{"internal/recovery/reconcile", nouns + base + "internal/sharing/plain internal/records internal/recovery/transfer/record internal/failure/diagnosis manifest fence bootstrap export hold side legacy internal/failure/diagnosis internal/records internal/cli/screen internal/stores/storename", "decides which copy may take writes, for whichever command asks"},
	{"internal/cli/demogoal", nouns + base + sources + "side", "copies a built-in Goal, and works on it as an agent would"},
	{"internal/loopx/registry", base + "authority/canonical", "adds a Goal to a registry of LoopX and removes it, under LoopX's locks"},
	{"internal/loopx/parts", "authority internal/loopx/registry", "the table of a Goal's parts, which reads and writes nothing"},
	{"internal/sharing/decisions", nouns + base + "legacy fence hold side internal/loopx/parts internal/loopx/registry internal/cli/screen", "the owner's decisions as files, without the network or LoopX"},
	{"internal/loopx/validation", nouns + base + "legacy internal/loopx/parts", "validation commands as files, without the network or LoopX"},
	{"internal/failure/advice", "hold internal/failure/diagnosis", "chooses a remedy from the cause alone, and knows no Goal"},
	{"internal/failure/diagnosis", "authority internal/failure/diagnosis", "explains the errors of all stores, and so knows none of them"},
	{"internal/sharing/plain", base + "authority hold internal/sharing/gateway internal/loopx", "installs the hook in LoopX's environment, and knows no migration"},
	{"internal/recovery/backup", nouns + base + "manifest internal/loopx/parts export fence hold internal/loopx/registry internal/cli/screen", "reads and writes backups, and opens no store"},
	{"internal/cli/discovery", nouns + base + "internal/loopx/registry internal/recovery/transfer/record manifest fence hold goals", "the one search for all Goals of a machine; it changes nothing"},
	{"internal/recovery/transfer/record", nouns + base + "manifest hold", "the intent of a restore or hand-over, for the engine to see"},
	{"internal/recovery/transfer", nouns + base + "internal/records internal/sharing/gateway internal/loopx/parts legacy manifest fence bootstrap export hold position side cutover goals internal/recovery/backup internal/loopx/... internal/recovery/reconcile internal/loopx/registry internal/cli/screen internal/recovery/transfer/record internal/loopx/validation internal/records", "restores and hand-overs go by the flow's protocol"},
	{"internal/cli/wording", nouns + "parity fence manifest hold cutover internal/cli/screen internal/sharing/sharedgoal", "renders plans and results, and decides nothing"},
	{"internal/cli/request", "authority hold position internal/cli/screen", "the fields of a request, for the API and the command line alike"},
	{"internal/postgres/servertarget", "internal/recovery/reconcile internal/sharing/plain internal/system/lockfile authority manifest fence hold side store/pgstore internal/stores/storename", "tells two databases apart, which the engine cannot: it knows one server"},
	{"internal/records/fenceid", "", "the form of a fence's id, without a notion of what is fenced"},
	{"internal/verify/notchecked", "", "keeps the writer and the reader of a stored name together"},
	{"internal/system/diskspace", "internal/system internal/cli/screen", "compares two sizes, and words them as every screen does"},
	{"internal/build", "evidence", "names this build as evidence does"},
	{"internal/failure/ending", "manifest position", "reads from the manifest what an operation did"},
	{"internal/stores/writable", nouns + base + "manifest side internal/cli/screen internal/failure/diagnosis internal/failure/diagnosis", "tests whether a store would take a write, and makes none"},
	{"internal/test/fixture/released", "internal/test/fixture", "builds earlier releases from their own source"},
	{"internal/test/platformtest/...", "internal/postgres/pgserver", "provides a server to tests that run under Wine"},
	{"internal/stores/hiddenstore", "authority legacy manifest fence hold internal/loopx/registry internal/stores/storename", "looks for a store where the registry does not lead, and opens none"},
	{"internal/records/reversal", "authority manifest", "reads from the manifests where a rollback leads"},
	{"internal/cli/strict", "hold cutover", "judges a status that it is handed"},
	{"internal/...", "internal/system internal/system/faultio internal/system/atomicfile", "internal packages serve all layers and so belong to none"},

	{"authority/canonical", "", "a value's form depends on nothing"},
	{"authority", "authority/canonical", "the nouns; whatever they imported, all would import"},
	{"authority/head", "authority authority/canonical", "what a head says, whichever store holds it"},
	{"legacy", nouns + base + "internal/loopx/registry coordination", "reads LoopX's files into the nouns"},
	{"coordination", nouns, "the meaning of records, without a place where they are kept"},
	{"manifest", nouns + base, "the record of a migration knows no stage: the stages write to it"},

	{"fence", nouns + base + sources + "internal/records internal/stores/storename internal/loopx/registry internal/failure/diagnosis manifest", stages},
	{"bootstrap", nouns + base + sources + "manifest", stages},
	{"parity", nouns + base + sources + "manifest internal/verify/jsondiff internal/verify/commitdiff", stages},
	{"export", nouns + base + sources + "manifest", stages},
	{"evidence", nouns + base + "manifest parity witness", "what is checked offline, without a store: it reads records and opens nothing"},
	{"evidence/...", nouns + base + "manifest parity evidence witness hold internal/verify/failures internal/records/history", "what people read of the evidence"},
	{"witness", "authority", "a verifier that shared code with the import could not contradict it: it takes the nouns and nothing else"},
	{"workload", nouns + "coordination", "chooses what agents ask for; what it means says package coordination, and where it is kept, nobody"},
	{"canary", nouns + base + "coordination", "agents and their judge; they are handed a store and know nothing of migrations"},
	{"canary/arms", nouns + base + "internal/postgres/pgserver hold side cutover canary demo", "makes Goals ready for the canary: the one that is marked for it, or disposable copies"},
	{"soak", nouns + base + "internal/system/systemd manifest coordination workload bootstrap export hold side canary canary/arms evidence/page", "endurance of a store: it is handed what opens stores, and knows nothing of migrations"},
	{"programs", "internal/loopx store/sqlitestore", "asks what is installed here, and of the stores only which SQLite LoopX admits"},
	{"hold", nouns + base + sources + "internal/failure/diagnosis internal/system/trial manifest fence bootstrap", "says why a step may not run: it opens no store and changes nothing"},
	{"position", "internal/records internal/failure/advice internal/stores/storename internal/failure/diagnosis authority manifest fence hold parity internal/failure/diagnosis", "says where a Goal stands and what leads on, from facts alone: it can neither look nor change anything"},
	{"side", nouns + base + sources + "internal/records/history internal/verify/commitdiff internal/verify/jsondiff internal/records internal/failure/diagnosis manifest fence bootstrap parity export hold internal/failure/diagnosis internal/records", "what a kind of store does on the line, without knowing who walks it"},
	{"cutover", nouns + base + sources + "internal/records/history internal/records internal/records internal/loopx/registry internal/sharing/plain internal/loopx/validation internal/cli/request evidence writer internal/recovery/transfer/record internal/failure/ending internal/sharing/gateway internal/sharing/sharedgoal internal/stores/writable internal/loopx/... internal/failure/diagnosis internal/recovery/reconcile internal/cli/screen internal/system/trial manifest fence bootstrap parity export hold position side internal/records internal/failure/diagnosis", "the flow puts the stages in order"},
	{"beside", nouns + base + sources + "internal/records internal/records internal/recovery/transfer/record internal/loopx/parts internal/stores/storename internal/sharing/gateway internal/recovery/reconcile internal/loopx/registry manifest fence bootstrap export hold side cutover internal/failure/diagnosis internal/records internal/cli/screen", "commands that move no authority go by the flow's protocol"},
	{"follow", nouns + base + "manifest bootstrap hold side cutover", "keeps a copy close behind a live source: it goes by the record that the flow keeps, and moves no authority"},
	{"rehearsal", nouns + base + sources + "internal/sharing/gateway internal/loopx/... manifest fence bootstrap parity export hold side cutover evidence witness internal/verify/jsondiff internal/verify/failures", "runs the flow and changes nothing about it"},

	{"writer", nouns + base + sources + "manifest fence bootstrap parity export hold side", "writes to a Goal as LoopX does, and knows no migration that could let it through"},
	{"demo", nouns + base + sources + ". internal/cli/demogoal internal/postgres/pgserver internal/cli/screen manifest fence bootstrap parity export hold side cutover writer store/pgstore testdata/fixtures", "tells the flow's story on a Goal of its own; of the stores it knows one, to prepare the server that it starts"},
	{"qualify", nouns + base + "manifest coordination workload hold side evidence evidence/page", "measures stores that it is handed, on Goals that it makes up; it knows no migration"},
	{"report", nouns + base + sources + "internal/verify/checklist qualify soak internal/records/history manifest fence hold side cutover evidence rehearsal", "reads what a migration left and hands it to the evidence; it changes no Goal"},
	{"ladder", nouns + "internal/system internal/system/faultio internal/system/atomicfile internal/loopx internal/postgres/pgserver manifest hold side evidence demo testdata/fixtures", "tries the program from outside: what it knows of a Goal is where LoopX's files are"},

	{"store/storetest", nouns + "internal/test/fixture", "one suite for all stores, so it may know none of them"},
	{"store/filestore", nouns + base, stores},
	{"store/sqlitestore", nouns + base, stores},
	{"store/pgstore", nouns + base, stores},
	{"store/nokvstore", nouns + base, stores},
	{"store/legacystore", nouns + "internal/system legacy", "shows the legacy files as a history; what they mean, package legacy says alone"},
	{"store", nouns + base + "internal/stores/storename legacy export bootstrap hold side witness store/legacystore store/filestore store/sqlitestore store/pgstore store/nokvstore", "opens what a side asks for, through the interfaces it defines; only the programs and the root package import it"},

	{"interop", "", "holds tests alone, and they drive the built program"},
	{"bench", "", "holds benchmarks alone, and they drive the built program"},
	{"testdata/fixtures", "", "embeds the Goals that demo copies: data, no code"},
	{"goals", nouns + "internal/recovery/transfer/record manifest fence hold cutover", "finds the Goal that is meant: it reads LoopX's registry and asks the flow, and changes nothing"},
	{"view", nouns + "internal/records/history internal/failure/advice internal/verify/commitdiff internal/stores/storename internal/records/versioned internal/failure/ending internal/cli/wording internal/system/lockfile internal/cli/screen " + sources + "manifest fence bootstrap parity hold position side cutover follow goals evidence canary ladder soak programs qualify store/pgstore internal/verify/failures internal/sharing/plain", "puts results into words and tables: it is handed them, and opens nothing"},
	{"answer", nouns + "coordination internal/failure/advice internal/failure/diagnosis internal/system/lockfile internal/verify/commitdiff internal/failure/diagnosis internal/cli/request internal/system internal/cli/wording internal/cli/screen manifest fence parity hold position cutover follow goals view store/pgstore", "how a command ends, for people and programs: it is handed what was found, and writes to no store"},
	{"scripts/...", "", "packs what the build made: it knows no package of the program"},
	{"fleet", "", "the nouns of a fleet, which knows a Goal by its name alone"},
	{"fleet/wave", "fleet", "decides what begins next, from facts alone"},
	{"fleet/ledger", "fleet hold", "the one place with the fleet's SQL"},
	{"fleet/ledger/ledgertest", "fleet fleet/ledger hold internal/pgtest", "gives tests a fleet, with its roles"},
	{"fleet/internal/jobs", "fleet", "the River settings that the server and the agents share"},
	{"fleet/child", "fleet hold internal/cli/coprocess internal/system", "runs loopx-migrate as people do: a fleet knows no other way to a Goal"},
	{"fleet/agent", "internal/cli/coprocess authority fence goals manifest fleet/internal/jobs fleet fleet/ledger fleet/child hold " + base, "what happens on one host"},
	{"fleet/control", "manifest fleet/internal/jobs fleet fleet/ledger fleet/wave hold evidence", "what people ask for, and what follows from it by itself"},
	{"fleet/board", "fleet/control fleet/internal/jobs fleet fleet/ledger hold evidence internal/cli/screen", "shows a fleet, and steers it only through package control"},
	{"fleet/report", "fleet fleet/board hold evidence evidence/page " + base, "writes a plan's story into a folder, and needs no database to check it"},
	{"fleet/demo", "fleet fleet/... hold demo internal/postgres/pgserver " + base, "a fleet on one machine, of disposable Goals"},
	{"cmd/internal/words", "internal/cli/cmdline", "describes the commands of both programs"},
	{"cmd/loopx-fleet", "internal/build internal/stores/storename fleet fleet/... hold internal/cli/screen internal/cli/cmdline internal/postgres/pgserver cmd/internal/words " + base, "the top of a fleet; what a migration is, its agents' programs know"},

	{"cmd/...", "internal/cli/strict internal/verify/checklist internal/records/history internal/failure/advice internal/cli/discovery internal/postgres/servertarget internal/verify/commitdiff internal/sharing/plain internal/recovery/transfer internal/recovery/backup internal/cli/coprocess internal/cli/demogoal internal/loopx/registry internal/cli/request . internal/failure/diagnosis internal/recovery/reconcile internal/build internal/sharing/gateway internal/loopx/... internal/sharing/sharedgoal internal/sharing internal/stores/storename internal/system/trial internal/cli/wording cmd/internal/words " + nouns + base + "internal/postgres/pgserver internal/cli/screen internal/cli/cmdline internal/cli/config " + sources + "manifest fence bootstrap parity export hold position side cutover follow goals programs view answer beside rehearsal evidence evidence/... witness canary canary/arms soak writer demo ladder report qualify store/... testdata/fixtures internal/verify/failures", "the top: it opens the stores and hands them down"},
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
	{"github.com/jackc/pgx", "store/pgstore internal/postgres/pgserver internal/pgtest fleet/ledger internal/loopx/storecheck", "one driver, one place for each schema that knows its codes; pgtest starts the server it is tested with"},
	{"github.com/jackc/pgservicefile", "internal/postgres/pgurl", "reads the service file as the driver does"},
	{"github.com/riverqueue/river", "fleet/...", "the queue of a fleet's jobs"},
	{"riverqueue.com/riverui", "fleet/board", "River's own page"},
	{"github.com/VictoriaMetrics/metrics", "fleet/board", "writes what Prometheus reads"},
	{"github.com/urfave/cli", "cmd/...", "flags end at the command line"},
	{"github.com/xrash/smetrics", "internal/cli/cmdline", "how alike two words are; urfave/cli has it too, and always suggests something"},
	{"github.com/olekukonko/tablewriter", "internal/cli/screen", "tables are for people; below cmd there are values"},
	{"github.com/sergi/go-diff", "internal/verify/commitdiff", "a text difference explains a mismatch and decides nothing"},
	{"github.com/rogpeppe/go-internal", "ladder internal/recovery/transfer", "runs the scripts of claims, as go test runs those of the command line; its diff shows what a restore would change"},
	{"github.com/google/uuid", "...", "LoopX's names of temporary files, locks and migrations hold UUIDs"},
	{"github.com/moby/sys/user", "manifest", "who a user id is says /etc/passwd; os/user without cgo believes $USER"},
	{"golang.org/x/sys", "internal/system internal/test/fixture/systemtest internal/sharing/gateway", "what package os does not offer: a socket's peer, locks, renames that replace nothing, file systems"},
	{"pgregory.net/rapid", "store/storetest internal/test/fixture", "the suite that stores are tested with draws histories"},
	{"github.com/go-json-experiment/json", "internal/test/fixture/nokvtest", "the NoKV of the tests reads requests of megabytes"},
	{"golang.org/x/text", "internal/recovery/backup", "names that some file systems take for the same"},
	{"golang.org/x/term", "internal/cli/screen", "whether somebody looks at the terminal"},
	{"github.com/mattn/go-isatty", "cmd/...", "whether somebody looks at the terminal"},
	{"github.com/go-analyze/charts", "evidence/page", "a curve is drawn for people and decides nothing"},
	{"github.com/mattn/go-runewidth", "cmd/...", "how wide a cell of a table is"},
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
	{"canary/arms", "", "os.MkdirTemp", "disposable folders, which no crash can hurt"},
	{"ladder", "", "os.MkdirTemp os.CopyFS", "disposable copies, which no crash can hurt"},
	{"ladder", "process.go", "os.Chmod os.Lchown", "gives a disposable copy to a second user"},
	{"fleet/demo", "", "os.MkdirTemp", "disposable hosts, which no crash can hurt"},
	{"internal/cli/demogoal", "", "os.MkdirTemp", "a disposable copy, which no crash can hurt"},
	{"internal/test/fixture/perf", "", "os.Open os.ReadFile", "reads /proc"},
	{"witness", "", "os.ReadFile", "shares no code with the program, which has opened the same files before it"},
	{"internal/system", "unnamed.go", "github.com/loopx-project/loopx-migrate/internal/system.Remove", "a file that exists only to time flushes"},
	{"internal/sharing/plain", "install.go", "os.Chmod", "sets the modes that the loader requires; installing again repeats it"},
	{"internal/sharing", "project.go", "os.MkdirTemp os.RemoveAll", "a disposable project in which LoopX shows its defaults"},
	{"rehearsal", "", "os.MkdirTemp os.RemoveAll", "disposable copies, which no crash can hurt"},
	{"store/sqlitestore", "snapshot.go", "os.MkdirTemp os.RemoveAll", "a private copy to read from: a crash leaves litter in the temporary folder, never state"},
	{"scripts/notices", "", "os.ReadFile log.Fatal", "prints a file of a release"},
	{"scripts/sbom", "", "os.* log.Fatal", "writes a file of a release"},
	{"internal/system/atomicfile", "replace_like.go", "os.Lchown", "sets the owner of a temporary file before the seam renames it"},
	{"internal/loopx", "session.go", "os.*", "a disposable home for LoopX"},
	{"internal/loopx/check", "turn_trial.go", "os.*", "a disposable copy of the Goal"},
	{"internal/loopx/storecheck", "damage.go", "os.*", "disposable stores, which it damages on purpose"},
	{"internal/loopx/check", "trial.go", "os.*", "a disposable copy of the Goal"},
	{"internal/sharing/gateway", "", "os.Chmod os.Chtimes os.Mkdir* os.Remove*", "sockets and the hook, which hold no state of a Goal"},
	{"internal/test/fixture/released", "", "os.*", "a cache for tests"},
	{"internal/test/platformtest/withpostgres", "", "log.Fatal", "the main function of a test tool"},
	{"internal/test/fixture", "", "os.*", "lays out test Goals in a test's own folder"},
	{"internal/test/fixture/clitest", "", "os.*", "collects output in temporary files"},
	{"internal/test/fixture/damagetest", "", "os.*", "damages stores in a test's own folder"},
	{"internal/test/fixture/browsertest", "", "os.*", "keeps pictures in a test's own folder"},
	{"internal/postgres/pgserver", "", "os.*", "lays out a disposable server in a temporary folder"},
	{"internal/pgtest", "", "os.*", "lays out a test server in a test's own folder"},
	{"internal/test/fixture/nokvtest", "", "os.*", "keeps documents in a test's own folder, in a process of its own"},
	{"store/storetest", "", "os.*", "spoils stores in a test's own folder"},
}

// docException lists well-known methods whose comment would say nothing new.
const docException = "String Error Unwrap Is As Len Less Swap"
