package archtest

// layer says which packages of this module some packages may import. Names are relative to the module, and "x/..."
// is x and all below it. The first layer that matches a package is its rule. Tests may import anything.
type layer struct{ packages, mayImport, reason string }

// The families of internal packages, as in docs/development/architecture.md.
const (
	cli           = " internal/cli/... "
	failureFamily = " internal/failure/... "
	goal          = " internal/goal/... "
	loopx         = " internal/loopx/... "
	postgres      = " internal/postgres/... "
	records       = " internal/records/... "
	recovery      = " internal/recovery/... "
	sharing       = " internal/sharing/... "
	stores        = " internal/stores/... "
	system        = " internal/system/... "
	verify        = " internal/verify/... "
)

// Groups of packages, from the bottom up.
const (
	contract = " authority/... "
	// The members of families that know no stage and no command.
	leaves = ` internal/cli/screen internal/failure/reason internal/failure/diagnosis internal/loopx/registry
		internal/postgres/pgurl internal/postgres/deadline internal/records/fenceid internal/records/versioned
		internal/stores/capability internal/stores/storename internal/verify/checksum internal/verify/jsondiff
		internal/verify/commitdiff internal/verify/notchecked internal/postgres/login internal/verify/digestcache
		internal/stores/progress internal/stores/downtime internal/stores/footprint internal/goal/statename
		internal/records/fact internal/records/copyrecord internal/postgres/primary internal/postgres/cancelguard `
	base        = contract + system + leaves
	formats     = base + " legacy coordination manifest internal/records "
	rules       = " coordination internal/loopx/commandrules internal/records/revisions "
	stages      = " fence bootstrap parity export "
	belowEngine = formats + stages + records + stores + " hold side internal/recovery/transfer/record "
	engine      = belowEngine + " position cutover goals "
	pgserver    = " internal/postgres/pgserver "

	privateserver = " internal/postgres/privateserver "
)

var layers = []layer{
	// The base.
	{"internal/system/faultio", "internal/system", "every change passes through it"},
	{system, system + "internal/cli/screen", "the operating system knows no Goal"},
	{contract, contract, "whatever the store contract imported, every package would import"},
	{leaves + pgserver, base, "most layers use them"},

	// Formats and stores.
	{"witness", "authority", "a verifier that shared code with the import could not contradict it"},
	{rules + "workload", contract + rules, "LoopX's rules do not depend on where records are kept"},
	{"legacy manifest", base, "a format knows no stage"},
	{"store/storetest", contract + "internal/test/fixture", "the suite for all stores knows none of them"},
	{"store/legacystore", base + "legacy", "only package legacy interprets Markdown files"},
	{"store", belowEngine + "store/... witness", "it opens stores for the engine, which knows only their interfaces"},
	{"store/...", base, "a store that knew another could make their answers agree"},

	// The stages and the engine.
	{stages, formats, "a stage's results reach the next through the manifest, so that they survive a crash"},
	{"hold", formats + stages, "it says why a step may not run, and opens no store"},
	{records + "internal/recovery/transfer/record", formats + records + "hold", "they read records, and open no store"},
	{"position" + failureFamily, contract + leaves + failureFamily + "internal/records manifest fence parity hold position",
		"they judge the facts that they are given"},
	{"side writer" + stores, belowEngine, "they act on one store, and do not know the order of the steps"},
	{goal, belowEngine + goal + failureFamily + loopx + sharing + "position goals internal/build internal/recovery/reconcile",
		"the engine delegates to them, and they do not know its steps"},
	{"cutover", engine + goal + failureFamily + loopx + sharing + `internal/recovery/reconcile internal/cli/request evidence
		writer`, "it puts the stages in order"},
	{"follow goals", engine, "they ask the engine, and move no authority"},

	// What the engine uses, and what runs under its protocol.
	{"beside internal/sharing internal/recovery/transfer", engine + loopx + sharing + recovery,
		"their commands run under the engine's protocol"},
	{"internal/recovery/localcopy", engine + recovery, "it is previewed like any command, and only reads the Goal"},
	{"internal/recovery/backup internal/loopx/parts internal/loopx/validation",
		formats + stages + "hold internal/loopx/parts", "they handle files, without a store, a network or LoopX"},
	{loopx + sharing + recovery, belowEngine + loopx + sharing + "internal/recovery/backup",
		"the engine uses them, and hands them the stores"},
	{privateserver, base + pgserver + "hold store/pgstore", "it installs the schema, and knows no Goal"},
	{postgres, belowEngine + "internal/recovery/reconcile internal/sharing/plain store/pgstore",
		"it tells two databases apart, whereas the engine knows one server"},
	{"programs", "internal/loopx store/sqlitestore", "it only asks what is installed"},
	{".", engine + loopx + postgres + recovery + sharing + `beside follow rehearsal store/... internal/build
		evidence internal/goal/health internal/goal/preflight
		internal/verify/failures internal/verify/rehearsalsetup
		internal/verify/resultfile`,
		"the API connects the engine to the stores"},

	// Verification.
	{"evidence/... internal/verify/failures internal/build",
		base + records + "manifest parity hold witness evidence internal/verify/failures",
		"evidence is checked offline, without a store"},
	{"internal/verify/rehearsalsetup", engine + privateserver + `internal/loopx rehearsal store store/pgstore
		evidence internal/verify/failures` + pgserver,
		"it connects a rehearsal to the installed LoopX and to servers"},
	{"rehearsal report" + verify,
		engine + loopx + verify + `internal/recovery/reconcile internal/sharing/gateway internal/cli/strict
			internal/build evidence witness rehearsal qualify soak`,
		"they run the engine on copies, or read what it recorded"},
	{"canary", base + "coordination", "its agents are handed a store, and know no migration"},
	{"qualify soak", belowEngine + "workload evidence/... canary/...", "they measure stores, and know no migration"},
	{"demo canary/arms", engine + cli + pgserver + privateserver + ". canary demo writer store/pgstore testdata/fixtures",
		"they migrate disposable Goals"},
	{"ladder", base + pgserver + "internal/loopx hold side evidence demo testdata/fixtures",
		"it tests the program from outside"},

	// The fleet.
	{"fleet fleet/wave", "fleet", "waves are decided from facts alone"},
	{"fleet/ledger/ledgertest", "fleet/... hold internal/pgtest", "it gives tests a fleet"},
	{"fleet/agent", base + "fleet/... hold manifest fence goals internal/cli/cmdline internal/cli/coprocess",
		"it finds a host's Goals, and changes them only by running loopx-migrate"},
	{"fleet/demo", base + pgserver + "fleet/... hold demo", "its Goals are disposable"},
	{"fleet/... cmd/loopx-fleet", base + `fleet/... hold manifest evidence/... cmd/internal/... internal/build
		internal/cli/cmdline internal/cli/coprocess`, "a fleet reaches a Goal only through its agents"},

	// The command line.
	{"internal/cli/dialog internal/cli/serversetup internal/cli/goallist internal/cli/leftovers",
		engine + cli + failureFamily + loopx + postgres + recovery + sharing + `. answer view beside evidence store/pgstore
		internal/goal/health`,
		"they examine Goals and servers, and change them only by running commands"},
	{cli, engine + cli + pgserver, "they read requests and word results, and open no store"},
	{"view answer", engine + cli + failureFamily + verify + `view follow evidence canary ladder programs qualify soak
		store/pgstore`, "they print the results that they are given"},
	{"cmd/...", engine + cli + failureFamily + loopx + postgres + recovery + sharing + verify + `. internal/build answer view
		beside follow programs writer store/... rehearsal report evidence/... canary/... demo ladder qualify soak
		cmd/internal/... internal/goal/health internal/goal/preflight testdata/fixtures`,
		"the program contains neither the fleet nor test support"},

	// Test support.
	{"internal/test/fixture/damagetest", "authority side", "it damages stores through the openers of its test"},
	{"internal/test/platformtest/crosscheck", "internal/test/fixture/typecheck", "it runs before anything is built"},
	{"internal/test/... internal/pgtest",
		system + pgserver + "internal/test/fixture internal/failure/reason internal/postgres/deadline",
		"expected values must not come from the code under test"},
	{"scripts/... testdata/fixtures", "", "they hold only build tools or data"},
}
