// Package health answers whether agents can work on a Goal. [Examine] observes the Goal, and examineHealth lists the
// checks that follow. No check moves the authority.
//
// It also decides whether work is at risk, and what fails status --strict. On a joined host, package gateway says
// whether agents get a turn.
package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Health answers the question "can agents work on this Goal?". Every report on a Goal prints this
// answer instead of deriving its own. Its JSON form contains no absolute path.
type Health struct {
	// Answer is "yes" if the authority would take a write now and LoopX would let an agent start a turn. It
	// is "no" if something is known to stop agents, and "unknown" if something could not be examined.
	Answer string `json:"agents_can_work"`
	// Reason is the reason code of any answer but "yes".
	Reason string `json:"reason_code,omitempty"`
	// Summary is the answer and its cause, as a clause.
	Summary string `json:"summary"`
	// Cause is the cause alone, for a list of Goals. It is empty for "yes".
	Cause    string   `json:"-"`
	Evidence []string `json:"evidence,omitempty"`
	// Warnings need attention, but do not decide the answer.
	Warnings []Warning `json:"warnings,omitempty"`
	// Joined is set if a service on another host holds the Goal. The selector then names PostgreSQL, whatever the
	// store is.
	Joined bool `json:"joined,omitempty"`

	// Live reports whether the store accepts writes, regardless of whether the installed LoopX can
	// use it.
	Live   bool          `json:"-"`
	Agents states.Agents `json:"-"`
	// The remaining fields are the findings behind the answer. Each is zero if it was not examined.
	LoopX    *loopx.Report       `json:"-"`
	Locks    []lockfile.Stuck    `json:"-"`
	Running  lockfile.Holder     `json:"-"` // another command at work on the Goal
	Display  statefile.Displayed `json:"-"`
	Rollback storeops.Headroom   `json:"-"`
	Shared   sharedgoal.Report   `json:"-"`
	// QuotedReport is the report on LoopX that Summary gives as the cause, if it does.
	QuotedReport *loopx.Report `json:"-"`
	// CannotWriteMarkdown names the installed LoopX if it could not write to Markdown files, wherever the Goal is.
	CannotWriteMarkdown string `json:"-"`

	verdict   string // Summary without its cause
	goal      string
	needsExec bool
	database  reconcile.DatabaseCheck
	err       error
}

// Warning is a finding that does not decide whether agents can work.
type Warning struct {
	Reason  string `json:"reason_code,omitempty"`
	Summary string `json:"summary"`
	Path    string `json:"-"` // the file that the warning concerns, if the reader needs it
	// NoRemedy is set if the warning fails no monitor, mostly because the owner cannot end it.
	NoRemedy bool `json:"-"`

	risksWork bool // see DescribeWorkAtRisk
}

// The values of Health.Answer.
const (
	Yes     = "yes"
	No      = "no"
	Unknown = "unknown"
)

// Err returns the error that the status command ends with; its Kind is the exit status. A missing or
// incompatible LoopX causes no error if the Goal is writable, since agents may use another installation. A
// warning causes an error if it says that work is about to be lost.
func (h Health) Err() error { return h.err }

// FromState derives a Goal's health from its state p alone, without testing a write or running LoopX.
// [Examine] starts from this answer.
func FromState(goal string, p states.Position) Health {
	h := Health{Answer: No, Agents: p.Agents(), Live: p.Live() && p.State() != states.FenceLost, goal: goal}
	switch {
	case h.Live:
		h.Answer = Yes
		h.Summary = "agents can work on " + goal
		return h
	case h.Agents == states.AgentsRead:
		h.Summary = "agents can read " + goal + " and cannot write it"
	case h.Agents == states.AgentsNothing:
		h.Summary = "agents can neither read nor write " + goal
	case h.Agents == states.AgentsUnknown:
		h.Answer = Unknown
		h.Summary = "this host cannot tell whether agents can write " + goal
	case p.Leads == states.RoleOther:
		h.Answer = Unknown
		h.Summary = "agents can write " + goal + ", in a third store"
	case p.Row().ID == "server_has_goal": // it may be an unrelated Goal
		h.Answer = Unknown
		h.Summary = "agents can write " + goal + ", but PostgreSQL has a Goal of that id from another runtime root"
	default:
		h.Answer = Unknown
		h.Summary = "agents can write " + goal + ", and should not"
	}
	reason := p.Authority.Reason
	found := "no store is the authority now: " + p.Authority.Detail
	switch state := p.State(); state {
	case states.Unfinished:
		reason = "step_unfinished"
		found = "a command was begun and did not finish"
	case hold.CommitsMissing, states.HandedOver, states.FenceLost, states.RecordMissing,
		states.RecordUnreadable, states.RecordOutdated:
		reason = state
		found = p.Describe()
	}
	if p.Row().ID == states.RowAuthorityUnreachable {
		found = p.Describe()
	}
	if reason == "" && p.Row().ID == states.RowStoreDamaged {
		reason = "store_damaged"
		found = p.Describe()
	}
	if reason == "" {
		reason = "authority_closed"
		found = p.Describe()
	}
	h.Reason = reason
	h.Cause = found
	h.err = failure.Refuse(max(p.Exit(), failure.KindUnproved), reason, "%s", found)
	return h
}

// Unexamined returns the health of a Goal that could not be examined because of err.
func Unexamined(goal string, err error) Health {
	h := Health{Agents: states.AgentsUnknown, goal: goal}
	h.markUnexamined("it", err)
	return h
}

// downgradeAnswer replaces h.Answer if the given answer is worse, and reports whether it did. "no" is worse
// than "unknown", which is worse than "yes". If the answer is not worse, the cause is added as a warning.
func (h *Health) downgradeAnswer(answer, reason, cause string) (decides bool) {
	if h.Answer == No || h.Answer == answer {
		h.warn(reason, cause)
		return false
	}
	if h.Answer == Unknown && h.Live {
		h.warn(h.Reason, h.Cause)
	}
	h.Answer = answer
	h.Reason = reason
	h.Cause = cause
	h.QuotedReport = nil
	h.setVerdict("agents cannot work on " + h.goal)
	if answer == Unknown {
		h.setVerdict("it is unknown whether agents can work on " + h.goal)
	}
	return true
}

func (h *Health) setVerdict(verdict string) {
	h.verdict = verdict
	h.Summary = verdict + ": " + h.Cause
}

// describeGoal names the Goal, and how agents reach it if plain LoopX does not.
func (h *Health) describeGoal() string {
	if h.needsExec && h.Shared.Reach.LacksHook() {
		return h.goal + " only through loopx-migrate exec"
	}
	if h.needsExec {
		return h.goal + " through loopx-migrate exec"
	}
	return h.goal
}

func (h *Health) warn(reason, summary string) {
	h.Warnings = append(h.Warnings, Warning{Reason: reason, Summary: summary})
}

// markUnexamined downgrades the answer to "unknown" because err prevented a check. subject names the thing
// that could not be checked, such as "the store".
func (h *Health) markUnexamined(subject string, err error) {
	r := failure.AsRefusal(err)
	if h.downgradeAnswer(Unknown, r.Reason, subject+" could not be examined ("+r.Sentence+")") && h.err == nil {
		h.err = &failure.Refusal{Kind: max(r.Kind, failure.KindUnproved), Reason: r.Reason, Sentence: h.Summary, Err: err}
	}
}

// examination is the shared state of the health checks: the Status that they fill in, and the Goal that they
// examine.
type examination struct {
	*Status
	env  *observe.Env
	seen observe.State
}

// examineHealth runs the health checks and updates s with their findings. freshReport is the result of a
// LoopX check that the caller has just run, or nil.
func examineHealth(ctx context.Context, env *observe.Env, s *Status, seen observe.State, freshReport *loopx.Report) {
	x := examination{s, env, seen}
	h := &s.Health
	h.Running = lockfile.Running(env.Folder.OperatorLock())
	if writable.ServerDown(seen.Observation.SelectedErr) && h.Answer == Unknown {
		cause := h.Cause
		h.downgradeAnswer(No, h.Reason, "its server is unreachable")
		h.Cause = cause
	}
	x.checkSharedGoal()
	if h.Joined && h.err != nil {
		h.Cause = failure.AsRefusal(h.err).Sentence
	}
	if x.checkRegistryOfJoinedHost() || x.checkStoreIsHidden(ctx) {
		return
	}
	h.Shared.Reach = x.findHowAgentsConnect(ctx)
	x.checkRegisteredAfterHandOverAbort()
	x.warnOfStuckLocks()
	x.warnOfRetiredStoreChanges(ctx)
	var head authority.Head
	if !seen.Verdict.Blocked && s.Position.Live() {
		head = x.checkStoreTakesWrites(ctx)
	} else if h.Agents == states.AgentsUnknown && env.InStore(seen) {
		x.checkHeadOfDoubtfulStore(ctx)
	}
	if h.database.Err != nil && seen.Authority().Tenant != "" { // no further check would be about the agents
		s.Idle = false
		return
	}
	// Skip the state file in two cases. If the hook uses another server that is still the primary, the file is rendered
	// from that server and cannot be compared with this one. After an interrupted restore, resume has yet to write it.
	isOfThisServer := x.checkHookUsesThisServer() || h.database.Finding == reconcile.AddressOutdated
	if isOfThisServer && s.Position.Row().ID != states.RowRestoreInterrupted {
		x.checkStateFile(ctx, head)
	}
	x.checkLoopXCanUseGoal(ctx, head, freshReport)
	x.warnOfEarlierGateway()
	x.checkServerForDamage(ctx, head)
	x.checkTodosFitLoopXRequest(ctx, head)
	x.checkRegistriesLeadHere()
	x.checkGoalIsRegistered()
	x.reportServerBehind(ctx)
	x.checkServiceLogin(ctx)
	if h.Answer == Yes && seen.Authority().Tenant != "" && !h.Shared.Reach.ByHook() {
		h.needsExec = true
		h.Summary = "agents can work on " + h.describeGoal()
	}
	isHealthy := h.err == nil && h.Answer != No
	s.Idle = (s.Idle || x.needsNoMigration()) && isHealthy && h.Running.PID == 0
}

// checkHeadOfDoubtfulStore answers "no" if agents can either not read the head, or not commit on it.
func (x examination) checkHeadOfDoubtfulStore(ctx context.Context) {
	h := &x.Health
	g := x.env.Goal()
	live := x.seen.Authority()
	head, err := x.env.LoadHead(ctx, storeops.QuickReadRef(g, live))
	if diagnosis.IsDamaged(err) {
		h.downgradeAnswer(No, h.Reason, "its store is damaged")
		h.Agents = states.AgentsNothing
		return
	}
	if err != nil {
		return
	}
	report, _ := writable.Check(ctx, g, live, head) // after an error, the doubt stays
	if o := report.Obstacle; o != nil && (o.Code == writable.NeedsAdopt || o.Code == writable.Damaged().Code) {
		h.downgradeAnswer(No, h.Reason, o.Cause)
		h.Agents = states.AgentsRead
	}
}

// needsNoMigration reports whether a Goal that was never migrated is healthy where it is.
func (x examination) needsNoMigration() bool {
	h := &x.Health
	if x.Position.Row().ID != states.RowNotMigrated || len(x.Next) == 0 ||
		x.Next[0].Do.Command != request.CommandCutover {
		return false
	}
	store := x.env.Goal().Endpoint(&manifest.Manifest{Source: x.seen.Authority()}, storeops.Source).Traits()
	inDatabase := !store.IsMarkdown && !store.HasNoFence
	worksWithLoopX := h.Answer == Yes && h.LoopX != nil && h.LoopX.Passed()
	return inDatabase || worksWithLoopX
}

// checkRegisteredAfterHandOverAbort detects an interrupted abort of a hand-over that has unfrozen the Goal,
// but has not put it back into the registry. LoopX does not find such a Goal, so the answer becomes "no".
func (x examination) checkRegisteredAfterHandOverAbort() {
	h := &x.Health
	path := x.env.Registration.Path
	if !h.Live || path == "" || x.Position.Row().ID != states.RowHandOverInterrupted {
		return
	}
	if _, err := fence.ReadRegistry(path, x.env.Place.GoalID()); err != nil {
		const cause = "the abort of its hand-over has not put it back into LoopX's registry"
		h.downgradeAnswer(No, "step_unfinished", cause)
		h.Live = false
		h.Agents = states.AgentsNothing
		h.err = failure.Refuse(failure.KindUnproved, "step_unfinished", cause)
	}
}

// markWritesBlocked records that the authority would refuse a write, and makes removing the
// obstacle the first next step.
func (x examination) markWritesBlocked(f writable.Finding) {
	h := &x.Health
	if !h.Live && h.Answer != No || !h.downgradeAnswer(No, f.Code, f.Cause) {
		return
	}
	h.Live = false
	h.Agents = states.AgentsRead
	h.err = failure.Refuse(failure.KindUnproved, f.Code, "%s", f.Cause)
	if f.Code == writable.NeedsAdopt && !h.Joined && x.Position.Lead != states.OwnerAnother {
		x.suggestNextStep("", request.Request{Command: request.CommandAdopt})
		x.Next[len(x.Next)-1].Ends = "" // its preview chooses the store
	} else {
		x.suggestNextStep(f.Remedy, request.Request{Command: "status"})
	}
	last := len(x.Next) - 1 // move the new step to the front: the obstacle would stop the others too
	x.Next = append([]states.NextStep{x.Next[last]}, x.Next[:last]...)
}

// suggestNextStep adds a step to Status.Next. The operator first does what remedy says, and then runs
// nextCommand. The new step replaces all others if the Goal is idle or takes no writes. Otherwise it follows
// the first two existing steps.
func (x examination) suggestNextStep(remedy string, nextCommand request.Request) {
	step := x.Position.Remedy(remedy, nextCommand)
	row := x.Position.Row()
	if row.Idle || row.ID == states.RowNotMigrated || !x.Position.Live() {
		x.Next = nil
	}
	if len(x.Next) > 2 { // freeze is only a slower form of cutover, whereas abort has no substitute
		x.Next = slices.DeleteFunc(x.Next, func(w states.NextStep) bool { return w.Do.Command == request.CommandFreeze })
	}
	x.Next = append(x.Next[:min(2, len(x.Next))], step)
	x.Idle = false
}

func (x examination) warnOfStuckLocks() {
	h := &x.Health
	h.Locks = x.env.StuckLocks()
	told := map[int]bool{}
	for _, lock := range h.Locks {
		if !told[lock.PID] {
			h.Warnings = append(h.Warnings, describeStuckLock(lock))
		}
		told[lock.PID] = told[lock.PID] || lock.Cause == lockfile.Suspended || lock.Cause == lockfile.SuspendedCommand
		if h.Live && lock.Cause != lockfile.Invisible && lock.Cause != lockfile.SuspendedCommand {
			x.markWritesBlocked(writable.Finding{
				Code:   "lock_stuck",
				Cause:  fmt.Sprintf("a lock of process %d keeps writers out", lock.PID),
				Remedy: "release that lock",
			})
		}
	}
}

// checkStoreTakesWrites reads the head as LoopX would, and tests whether a commit would be
// accepted. The returned head is zero for Markdown files and if it cannot be read.
func (x examination) checkStoreTakesWrites(ctx context.Context) (head authority.Head) {
	h := &x.Health
	g := x.env.Goal()
	live := x.seen.Authority()
	var err error
	if x.env.InStore(x.seen) {
		head, err = x.env.LoadHead(ctx, storeops.QuickReadRef(g, live))
	}
	if diagnosis.IsDamaged(err) {
		x.markWritesBlocked(*writable.Damaged())
		h.Agents = states.AgentsNothing
		return head
	}
	var report writable.Report
	if err == nil && x.runsLoopXDryRun() {
		report, err = writable.Check(ctx, g, live, head)
	} else if err == nil {
		report, err = writable.CheckQuickly(ctx, g, live, head)
	}
	if err == nil && report.Obstacle == nil && x.checkHookCanWrite(ctx) {
		report = writable.Report{} // it describes this command's connection
	}
	switch {
	case report.Obstacle != nil:
		x.reportObstacle(ctx, report)
	case err != nil:
		h.markUnexamined("the store", err)
		return head
	case report.Evidence != "":
		h.Evidence = append(h.Evidence, report.Evidence)
	}
	x.judgeReadingRoles(report.Readers)
	for _, w := range report.Warnings {
		h.warn(w.Code, w.Cause)
		x.Idle = false
	}
	reach := h.Shared.Reach
	obstacle := x.installOwnerDecisions(ctx)
	h.Shared = sharedgoal.Check(ctx, g)
	h.Shared.Reach = reach
	x.reportPendingOwnerDecisions(cmp.Or(obstacle, h.Shared.DecisionsObstacle()))
	for _, text := range h.Shared.Warnings() {
		h.Warnings = append(h.Warnings, Warning{Summary: text, NoRemedy: h.Shared.IsNotice(text)})
	}
	x.warnOfWeakerHookConnection()
	x.checkRollbackJournalSize(ctx)
	x.noteSlowJournal()
	return head
}

func (x examination) checkRollbackJournalSize(ctx context.Context) {
	h := &x.Health
	var err error
	if h.Rollback, err = storeops.EstimateHeadroom(ctx, x.env.Goal(), x.Manifest); err != nil {
		cause := failure.AsRefusal(err)
		h.warn(cause.Reason, "the journal size after a rollback could not be estimated: "+cause.Sentence)
	}
	const nearlyFull = 75 // percent
	if h.Rollback.Full < nearlyFull {
		return
	}
	text := fmt.Sprintf("a rollback is possible for about %d more commits, and the journal would be %d%% full: roll back before that, or give up the rollback",
		h.Rollback.Commits, h.Rollback.Full)
	if x.Manifest.Source.Format == authority.FormatFileV0 {
		text += " (rollback --upgrade-journal needs much less)"
	}
	h.warn("journal_too_large", text)
}

// describeStuckLock describes a stuck lock and how to release it.
func describeStuckLock(lock lockfile.Stuck) Warning {
	w := Warning{Reason: "lock_stuck", Path: lock.File}
	switch {
	case lock.Cause == lockfile.SuspendedCommand:
		w.Summary = fmt.Sprintf("a loopx-migrate command is stopped (process %d). "+
			"Continue it with: kill -CONT %[1]d", lock.PID)
		w.Path = ""
	case lock.Cause == lockfile.Suspended:
		w.Summary = fmt.Sprintf("process %d is stopped and holds a lock. "+
			"Continue it with: kill -CONT %[1]d", lock.PID)
		w.Path = ""
	case lock.Cause == lockfile.Abandoned:
		w.Summary = "a killed command left a lock that LoopX treats as still held. It is safe to delete its file"
	case lock.Cause == lockfile.Invisible:
		w.Summary = fmt.Sprintf("process %d holds a lock and is not visible from here. "+
			"If it has ended, LoopX's next write removes the lock's file", lock.PID)
	case lock.Family == lockfile.Kernel:
		w.Summary = fmt.Sprintf("process %d has held a lock for over 30 s. "+
			"End that process if it hangs; do not delete the lock's file", lock.PID)
	default:
		w.Summary = fmt.Sprintf("process %d has held a lock for over 30 s. "+
			"If no LoopX or loopx-migrate process has that id, here or in a container, delete the lock's file", lock.PID)
	}
	return w
}
