package health

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/build"
)

// findHowAgentsConnect finds out how agents connect to a Goal in PostgreSQL or on a service: through the
// installed hook, or under "loopx-migrate exec". It returns the zero value for a local Goal.
func (x examination) findHowAgentsConnect(ctx context.Context) hook.Reach {
	if x.env.LoopX == nil || x.seen.Authority().Tenant == "" {
		return hook.Reach{}
	}
	return FindAgentsReach(ctx, x.env)
}

// FindAgentsReach returns the zero value if agents run as another user or with another home folder, because this
// process does not see their hook.
func FindAgentsReach(ctx context.Context, env *observe.Env) hook.Reach {
	if info, err := os.Stat(env.Place.Root()); err == nil {
		if root, known := system.Of(info); known && root.UID != os.Geteuid() {
			return hook.Reach{}
		}
	}
	if reconcile.FindHookOfOtherHome(env.Goal()) != "" {
		return hook.Reach{}
	}
	return hook.FindReach(ctx, env.LoopX)
}

// checkHook reports whether agents depend on a hook that does not work, and updates the health accordingly.
// It uses the state of the hook's files, and the result of running LoopX (freshReport, which may be nil).
func (x examination) checkHook(ctx context.Context, freshReport *loopx.Report) (broken bool) {
	h := &x.Health
	reach := &x.Health.Shared.Reach
	if !reach.ByHook() || !x.Position.Live() {
		return false
	}
	ran := freshReport != nil && freshReport.Plain
	reach.Seen = ran && freshReport.Passed()
	lacksProvider := ran && loopx.LacksProvider(freshReport)
	if lacksProvider && os.Getenv(gateway.HookSwitch) == "off" {
		x.blameLoopXOfShell(gateway.HookSwitch+" switches the hook off in this shell", "unset "+gateway.HookSwitch)
		return true
	}
	if lacksProvider && reach.State == hook.Installed {
		reach.State = hook.Broken
		reach.Fault = "LoopX does not load the hook"
		reach.NeedsExec = true
	}
	if reach.State != hook.Broken {
		return false
	}
	if reach.HookedLoopX != "" {
		x.reportOtherLoopX(ctx)
		return true
	}
	if reach.Seen && !reach.NeedsExec {
		h.warn(loopx.HookMismatch, "plain loopx may fail once its background process ends: "+reach.Fault+". "+
			"Run `loopx-migrate hook --confirm`")
		x.Idle = false
		return false
	}
	reach.Seen = false
	cause := "plain loopx cannot open it: " + reach.Fault
	if !h.downgradeAnswer(No, loopx.HookMismatch, cause) {
		return true
	}
	if h.err == nil {
		h.err = failure.Refuse(failure.KindUnproved, loopx.HookMismatch, "%s", cause)
	}
	if reach.Unfit {
		x.suggestNextStep(hook.UpgradeLoopX, request.Request{Command: "status"})
	} else if reach.NeedsExec {
		const remedy = "run all of LoopX under `loopx-migrate exec`, and remove the hook with `loopx-migrate hook --remove --confirm`"
		x.suggestNextStep(remedy, request.Request{Command: "status"})
	} else {
		x.suggestNextStep("", request.Request{Command: "hook"})
	}
	return true
}

// reportOtherLoopX reports that this command has found another LoopX than the one with the hook. Its faults say nothing
// about the agents.
func (x examination) reportOtherLoopX(ctx context.Context) {
	reach := &x.Health.Shared.Reach
	reach.Seen = false
	hooked := filepath.Join(reach.HookedLoopX, "bin")
	origin := "on PATH"
	remedy := "put " + hooked + " first on PATH"
	if x.env.LoopX.Program != "" {
		origin = "of --loopx or LOOPX_MIGRATE_LOOPX"
		remedy = "name " + filepath.Join(hooked, "loopx") + " there"
	}
	canTakeHook := !reach.Unfit && !reach.NeedsExec
	if canTakeHook {
		remedy = "only if agents still use the other installation, " + remedy
	}
	release := string(x.findLoopXRelease(ctx))
	cause := "the LoopX " + origin + ", release " + release + ", is not the installation that has the hook"
	x.blameLoopXOfShell(cause, remedy)
	if canTakeHook { // it may be an upgrade, and a second hook harms nothing
		x.Next = slices.Insert(x.Next, max(0, len(x.Next)-1), x.Position.Remedy("", request.Request{Command: "hook"}))
	}
}

// blameLoopXOfShell makes the status fail without a verdict, because this shell does not run LoopX as agents do.
func (x examination) blameLoopXOfShell(cause, remedy string) {
	h := &x.Health
	isFirstCause := h.err == nil
	if h.downgradeAnswer(Unknown, loopx.HookMismatch, cause) || isFirstCause {
		x.suggestNextStep(remedy, request.Request{Command: "status"})
	}
	if isFirstCause {
		h.err = failure.Refuse(failure.KindUnproved, loopx.HookMismatch, "%s", cause).WithRemedy(remedy)
	}
}

// checkHookCanWrite reports whether the hook's writes are refused, although this command's would not be.
func (x examination) checkHookCanWrite(ctx context.Context) (fails bool) {
	h := &x.Health
	if !h.Shared.Reach.ByHook() || x.seen.Authority().Tenant == "" {
		return false
	}
	obstacle := h.database.FindObstacleOfHook(ctx)
	if obstacle == nil {
		return false
	}
	obstacle.Cause = "through the hook's URL, " + obstacle.Cause
	if hook.CurrentUser().Server("") != "" {
		obstacle.Remedy += ". `loopx-migrate hook --postgres URL --confirm` changes the hook's URL"
	}
	x.markWritesBlocked(*obstacle)
	return true
}

// checkHookCanLogIn tests the login to PostgreSQL the way the installed hook logs in, and reports whether that fails.
// This process's own connection does not show that, because the hook gets none of its passwords. If LoopX has just
// been run through the hook, its report stands, unless a refused password explains its failure.
func (x examination) checkHookCanLogIn(ctx context.Context, freshReport *loopx.Report) (fails bool) {
	h := &x.Health
	ranThroughHook := freshReport != nil && freshReport.Plain
	if !h.Shared.Reach.ByHook() || h.Joined || h.Answer != Yes || ranThroughHook && freshReport.Status != loopx.Failed {
		return false
	}
	host, _ := x.env.Folder.LoadHost() // status reports an unreadable host record elsewhere
	user := hook.CurrentUser()
	attempt := user.FindLoginFault(ctx, host.Postgres)
	if x.checkHookFindsDatabase(attempt, host.Postgres, ranThroughHook) {
		return true
	}
	if attempt.Fault == "" || ranThroughHook && !attempt.PasswordRefused {
		return false
	}
	cause := "the hook cannot connect: " + attempt.Fault
	need := "correct that; the hook gets none of your environment"
	if url := user.Server(host.Postgres); attempt.PasswordRefused {
		prefix, _ := pgurl.PasswordLine(url)
		cause = "the hook's password is missing or wrong"
		if role := pgurl.RoleOf(url); role != "" {
			cause += " for the role " + role
		}
		need = user.AdviseAgentsURL(writable.HasRuntimeRole(ctx, x.env.Goal(), x.seen.Authority()))
		need = cmp.Or(need, "put the line "+prefix+"PASSWORD into ~/.pgpass (mode 0600)")
	}
	code := string(authority.ReasonReadUnavailable)
	if ranThroughHook {
		code = loopx.CheckFailed
	}
	if h.downgradeAnswer(No, code, cause) && h.err == nil {
		h.err = failure.Refuse(failure.KindUnproved, h.Reason, "%s", cause)
	}
	x.suggestNextStep(need, request.Request{Command: "status"})
	return true
}

// checkHookFindsDatabase reports whether the hook's own URL leads to another database than the Goal's, which this
// command has read.
func (x examination) checkHookFindsDatabase(attempt hook.Login, recorded string, ranThroughHook bool) (fails bool) {
	own := hook.CurrentUser().Server("")
	if own == "" || attempt.Identity == "" || attempt.Identity == x.seen.Authority().Identity {
		return false
	}
	code := "selected_store_mismatch"
	if ranThroughHook {
		code = loopx.CheckFailed
	}
	remedy := "the hook connects to " + own + " for all Goals, and this one is at " + cmp.Or(x.env.Server, recorded) +
		"; correct that with `loopx-migrate hook --postgres URL --confirm`"
	x.markAgentsGetNoTurn(code, "the hook's URL names another database", remedy, request.Request{Command: "status"})
	return true
}

// checkHookUsesThisServer reports false, and adds a warning, if the hook may connect to another PostgreSQL
// server than this command does. That happens when its address does not answer, and in a test copy of the runtime
// root. Findings on such a server say nothing about the agents.
func (x examination) checkHookUsesThisServer() bool {
	h := &x.Health
	if !h.Shared.Reach.ByHook() || h.Joined || x.env.Server == "" || h.database.SharesDatabaseWithHook() {
		return true
	}
	host, _ := x.env.Folder.LoadHost() // status reports an unreadable host record elsewhere
	hooks := hook.CurrentUser().Server(host.Postgres)
	address, err := pgurl.Parse(hooks)
	if hooks == "" || err != nil || pgurl.SameAddress(hooks, pgurl.Effective(x.env.Server)) {
		return true
	}
	h.Warnings = append(h.Warnings, Warning{
		Summary: "this command used " + login.NameSource(x.env.Server) + ", and plain loopx connects to another address",
		Path:    address.Conceal(),
	})
	return false
}

// warnOfEarlierGateway fails no monitor, since an upgrade alone must not, and two installations can be intended.
func (x examination) warnOfEarlierGateway() {
	running, err := os.Executable()
	if err != nil || !build.IsCommand() || x.Health.Shared.Reach.State != hook.Installed {
		return
	}
	if cause := hook.CurrentUser().DescribeOutdatedGateway(running); cause != "" {
		text := cause + "; to give them this one, run `loopx-migrate hook --confirm`"
		x.Health.Warnings = append(x.Health.Warnings, Warning{Summary: text, NoRemedy: true})
	}
}

func (x examination) warnOfWeakerHookConnection() {
	if x.seen.Authority().Tenant == "" || x.Health.Joined {
		return
	}
	if host, err := x.env.Folder.LoadHost(); err == nil {
		if text := hook.WeakerConnection(host.Postgres, x.env.Server); text != "" {
			x.Health.warn("", text)
		}
	}
}

// judgeReadingRoles reports the roles that may use the server's schema but cannot commit. Only the hook's is known to
// stop agents.
func (x examination) judgeReadingRoles(roles []string) {
	for _, role := range roles {
		if x.isRoleOfHook(role) {
			x.markWritesBlocked(writable.ReaderOfAgents(role))
			continue
		}
		x.Health.Warnings = append(x.Health.Warnings, Warning{
			Summary:  "the role " + role + " may use the database's schema but cannot commit, which matters only if agents use it",
			NoRemedy: true,
		})
	}
}

func (x examination) isRoleOfHook(role string) bool {
	host, _ := x.env.Folder.LoadHost() // status reports an unreadable host record elsewhere
	hooks := pgurl.Resolve(hook.CurrentUser().Server(host.Postgres)).Role
	return hooks == role || strings.HasPrefix(hooks, role+".") // a provider's pooler takes ROLE.PROJECT
}
