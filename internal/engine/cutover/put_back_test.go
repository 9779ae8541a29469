package cutover_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// In these tests a move finishes, agents work, and someone puts old files back. The operator then types a command
// and follows the printed ones, without accepting a loss.

// putBackCase is one such state.
type putBackCase struct {
	source, target authority.Kind
	move           string // the command whose files are put back: cutover or rollback
	moment         string // when the backup was taken: before, frozen or after; "deleted" puts nothing back
	thing          string // see listPathsOf
	isIdle         bool   // no agent works, so that all stores have the same commits
}

func (c putBackCase) String() string {
	words := []string{string(c.source), string(c.target), c.move, c.moment, c.thing}
	if c.isIdle {
		words = append(words, "idle")
	}
	return strings.Join(words, "-")
}

func listPutBackCases() (cases []putBackCase) {
	for _, route := range [][2]authority.Kind{
		{authority.KindFile, authority.KindSQLite},
		{authority.KindFile, authority.KindPostgreSQL},
		{authority.KindSQLite, authority.KindFile},
		{authority.KindSQLite, authority.KindPostgreSQL},
		{authority.KindPostgreSQL, authority.KindSQLite},
		{authority.KindLegacy, authority.KindSQLite},
		{authority.KindLegacy, authority.KindPostgreSQL},
	} {
		for _, move := range []string{request.CommandCutover, request.CommandRollback} {
			add := func(moment string, things ...string) {
				for _, thing := range things {
					c := putBackCase{source: route[0], target: route[1], move: move, moment: moment, thing: thing}
					cases = append(cases, c)
					if c.isIdle = moment == "before" || moment == "frozen"; c.isIdle {
						cases = append(cases, c)
					}
				}
			}
			add("deleted", "selector", "folder")
			add("before", "selector", "store", "folder", "authority", "root")
			add("frozen", "selector", "store", "folder", "authority", "root")
			add("after", "folder", "authority", "root") // the selector and the old store have not changed since
		}
	}
	return cases
}

// putBackSample has a state for each guard.
var putBackSample = []string{
	"file-sqlite-cutover-frozen-root",
	"file-sqlite-rollback-before-authority",
	"file-sqlite-rollback-before-root",
	"file-sqlite-rollback-frozen-folder",
	"file-postgresql-rollback-before-selector",
	"postgresql-sqlite-cutover-before-root",
	"postgresql-sqlite-rollback-frozen-selector",
	"file-sqlite-cutover-frozen-root-idle",
	"file-postgresql-rollback-before-root-idle",
	"postgresql-sqlite-cutover-before-selector-idle",
	"legacy-sqlite-cutover-frozen-root",
	"legacy-sqlite-rollback-before-root",
	"legacy-sqlite-rollback-frozen-folder",
	"legacy-sqlite-rollback-frozen-root",
	"legacy-sqlite-rollback-frozen-selector",
}

func TestOldFilesPutBackLoseNoCommit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, c := range listPutBackCases() {
		if !fixture.Long() && !slices.Contains(putBackSample, c.String()) {
			continue
		}
		t.Run(c.String(), func(t *testing.T) {
			t.Parallel()
			for _, first := range newPutBackRig(t, c).listDistinctBeginnings() {
				t.Run(first, func(t *testing.T) {
					r := newPutBackRig(t, c)
					if first == "write" {
						r.writeToSelectedStore()
					}
					r.requireRecovery(r.typeCommand(first))
				})
			}
		})
	}
}

// putBackRig knows which work has survived the copying.
type putBackRig struct {
	*rig.Rig
	putBackCase
	markdown  *rig.MarkdownRig // nil unless the source is Markdown
	surviving []string         // operation ids
	stateFile string           // set if the later work is in Markdown files
	mayLose   bool             // no single store can have all the work, so a hold is a right end
}

func newPutBackRig(t *testing.T, c putBackCase) *putBackRig {
	t.Helper()
	r := &putBackRig{putBackCase: c}
	r.startInSource(t)
	left, entered := c.source, c.target
	if c.move == request.CommandRollback {
		r.Run(r.requestMove(request.CommandCutover))
		left, entered = entered, left
	}
	backup := r.moveWithBackup(left)
	acknowledged := r.work(entered, "later")
	for _, path := range r.listPathsOf(c.thing, left) {
		if c.moment == "deleted" {
			require.NoError(t, os.RemoveAll(path))
		} else {
			copyBack(r.Rig, backup, path)
		}
	}
	if entered != authority.KindLegacy {
		r.surviving = r.AuditOperations(entered, driver.AccessReadOnly)
		r.mayLose = len(r.surviving) < len(acknowledged)
	} else {
		r.stateFile = r.markdown.ReadStateFile()
		lacksReceipts := !pathname.Exists(r.Flow.Folder.Dir()) // their archive was there
		r.mayLose = lacksReceipts || !c.isIdle && pathname.Exists(r.Flow.Place.WriterFence())
	}
	return r
}

func (r *putBackRig) startInSource(t *testing.T) {
	if r.source == authority.KindLegacy {
		r.markdown = rig.NewMarkdown(t)
		r.Rig = r.markdown.Rig
	} else {
		r.Rig = rig.NewTiny(t)
	}
	r.SkipsRootHash = true
	if r.source == authority.KindPostgreSQL || r.target == authority.KindPostgreSQL {
		r.AddServer()
		r.Flow.Tenant = rig.Tenant
	}
	switch r.source {
	case authority.KindSQLite:
		r.Run(rig.CutoverTo(r.source))
	case authority.KindPostgreSQL:
		r.CutoverToServer()
	}
}

func (r *putBackRig) requestMove(command string) request.Request {
	req := request.Request{Command: command, To: request.Target{Kind: r.target}}
	switch {
	case command == request.CommandRollback && r.markdown != nil && r.isIdle:
		return rig.RollbackOfImportOnly(rig.MarkdownGoal)
	case command == request.CommandRollback && r.markdown != nil:
		return rig.RollbackToMarkdown()
	case command == request.CommandRollback:
		return rig.RollbackRequest()
	case r.target == authority.KindPostgreSQL:
		req = rig.RequestToServer(r.Rig, command)
	}
	req.WritersStopped = r.markdown != nil
	return req
}

// moveWithBackup takes the Goal out of a store, and returns the backup of the case's moment.
func (r *putBackRig) moveWithBackup(left authority.Kind) (backup string) {
	backUpAt := func(moment string) {
		if moment == r.moment {
			backup = backUpRoot(r.Rig)
		}
	}
	backUpAt("before")
	if left != authority.KindLegacy {
		r.work(left, "earlier")
	}
	switch {
	case r.moment != "frozen":
		r.Run(r.requestMove(r.move))
	case r.move == request.CommandRollback:
		r.KillAsSoonAs(r.IsFrozen, r.requestMove(r.move))
		backUpAt("frozen")
		r.Run(request.Request{Command: request.CommandResume})
	default:
		r.Run(r.requestMove(request.CommandFreeze))
		backUpAt("frozen")
		r.Run(request.Request{Command: request.CommandImport})
		r.Run(request.Request{Command: request.CommandCompare})
		_, err := r.TryRunAcceptingHolds(request.Request{Command: request.CommandPromote})
		require.NoError(r.T, err)
	}
	backUpAt("after")
	return backup
}

// work changes the Goal, lets status see that, and returns the store's operations.
func (r *putBackRig) work(kind authority.Kind, name string) []string {
	switch {
	case r.isIdle:
		return nil
	case kind == authority.KindLegacy:
		r.markdown.TypeTodo()
		return nil
	case r.markdown != nil:
		r.markdown.ChangeTodos(kind, name, 1)
	default:
		r.AppendCommits(kind, name, 3)
	}
	r.RunStatus()
	return r.AuditOperations(kind, driver.AccessReadOnly)
}

func (r *putBackRig) listPathsOf(thing string, left authority.Kind) []string {
	place := r.Flow.Place
	oldStore := map[authority.Kind][]string{
		authority.KindFile:   {place.Journal()},
		authority.KindSQLite: {place.Database()},
	}
	return map[string][]string{
		"selector":  {place.Selector()},
		"store":     oldStore[left],
		"folder":    {r.Flow.Folder.Dir()},
		"authority": {filepath.Dir(place.Selector())},
		"root":      {place.Root()},
	}[thing]
}

func backUpRoot(r *rig.Rig) string {
	r.Helper()
	backup := filepath.Join(r.TempDir(), "backup")
	require.NoError(r.T, os.CopyFS(backup, os.DirFS(r.Flow.Place.Root())))
	return backup
}

// copyBack overwrites a file or folder of the runtime root from a backup. Like cp, it deletes nothing.
func copyBack(r *rig.Rig, backup, path string) {
	r.Helper()
	saved := backup + strings.TrimPrefix(path, r.Flow.Place.Root())
	if !pathname.Exists(saved) {
		return
	}
	require.NoError(r.T, filepath.WalkDir(saved, func(from string, entry fs.DirEntry, err error) error {
		to := path + strings.TrimPrefix(from, saved)
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return os.MkdirAll(to, 0o700)
		}
		return os.WriteFile(to, []byte(r.ReadText(from)), 0o600)
	}))
}

// listDistinctBeginnings previews each first command, and leaves out those that lead to the same step as another.
func (r *putBackRig) listDistinctBeginnings() (commands []string) {
	seen := map[string]bool{}
	for _, command := range []string{"status", "cutover", "rollback", "abort", "resume", "adopt"} {
		step := r.typeCommand(command)
		if key := step.Need + step.Do.Command; !seen[key] {
			seen[key] = true
			commands = append(commands, command)
		}
	}
	if _, isOpen := r.findSelectedStore(); isOpen && !r.PeekAtStatus().Position.Live() {
		commands = append(commands, "write") // an agent is faster than the operator
	}
	return commands
}

// typeCommand returns the command if its preview has a plan, and otherwise the step that it leads to.
func (r *putBackRig) typeCommand(command string) states.NextStep {
	req := request.Request{Command: command}
	switch command {
	case "status", "write":
		return r.askStatus()
	case request.CommandCutover, request.CommandRollback:
		req = r.requestMove(command)
	}
	req.OperationID = "typed"
	preview, err := r.TryDispatch(req)
	switch {
	case err == nil, command == request.CommandAdopt && preview.Plan != nil:
		return states.NextStep{Do: req}
	case len(preview.Next) == 0 || r.PeekAtStatus().Position.Live():
		return r.askStatus()
	}
	return preview.Next[0]
}

// askStatus returns the first step that status prints, or no command if it finds nothing wrong.
func (r *putBackRig) askStatus() states.NextStep {
	status := r.PeekAtStatus()
	if status.Health.Err() == nil {
		return states.NextStep{}
	}
	r.Logf("status: %v", status.Health.Err())
	require.NotEmpty(r.T, status.Next, "status prints no step")
	return status.Next[0]
}

// findSelectedStore returns the kind that LoopX uses, and whether that is a store which takes writes.
func (r *putBackRig) findSelectedStore() (kind authority.Kind, isOpen bool) {
	observed, err := r.Flow.Goal().Observe(r.Context())
	require.NoError(r.T, err)
	kind = observed.Authority().Kind
	if kind == "" || kind == authority.KindLegacy {
		return kind, false
	}
	glance, err := r.Flow.Stores.Glance(r.Context(), r.DefaultRef(kind, driver.AccessReadOnly))
	return kind, err == nil && glance.Open
}

// writeToSelectedStore makes the selected store the longest, so that its cursor alone shows no loss.
func (r *putBackRig) writeToSelectedStore() {
	kind, _ := r.findSelectedStore()
	r.mayLose = r.mayLose || len(r.AuditOperations(kind, driver.AccessReadOnly)) < len(r.surviving)
	r.AppendCommits(kind, "stale", 7)
	r.surviving = append(r.surviving, "stale-6")
}

func namesLoss(h hold.Hold) bool {
	losses := []string{hold.OtherCommits, hold.CommitsMissing, hold.CommitsLost, hold.TargetRewound, storeops.WorkOutside}
	return slices.Contains(losses, h.Code) || h.Code == "state_file_edited"
}

// requireRecovery follows the printed commands until status passes, or a hold names a loss.
func (r *putBackRig) requireRecovery(step states.NextStep) {
	for n := 0; step.Do.Command != ""; n++ {
		r.Logf("step: %s", rig.FormatNextSteps([]states.NextStep{step}))
		require.Less(r.T, n, 5, "the printed commands go in a circle")
		if strings.Contains(step.Need, "take ownership") || strings.Contains(step.Need, "--take-the-lead") {
			step.Do = request.Request{Command: request.CommandAdopt, TakeLead: true}
		}
		if r.meetPrerequisite(step.Need); step.Do.Command == "status" {
			step = r.askStatus()
			continue
		}
		step.Do.Accept = nil
		result, err := r.TryRun(step.Do)
		if holds := failure.AsRefusal(err).Holds; slices.ContainsFunc(holds, namesLoss) {
			assert.True(r.T, r.mayLose, "the loss could be avoided: %v", err)
			r.assertStateFileKept()
			return
		} else if len(holds) > 0 {
			rig.AddAcceptances(&step.Do, holds, "nothing is lost")
			result, err = r.TryRun(step.Do)
		}
		if step = r.askStatus(); err != nil && len(result.Next) > 0 {
			r.Logf("refused: %v", err)
			step = result.Next[0]
		}
	}
	r.assertSelectedStoreHasAllWork()
}

// meetPrerequisite deletes the files that a step asks to move away.
func (r *putBackRig) meetPrerequisite(need string) {
	for part := range strings.SplitSeq(need, "; ") {
		if path, is := strings.CutPrefix(part, "move away the file at "); is {
			require.NoError(r.T, os.Remove(filepath.Join(r.Flow.Place.Root(), path)))
		}
	}
}

func (r *putBackRig) assertStateFileKept() {
	if r.stateFile != "" {
		r.RequireFileText(r.markdown.StatePath(), r.stateFile)
	}
}

func (r *putBackRig) assertSelectedStoreHasAllWork() {
	kind, _ := r.findSelectedStore()
	switch {
	case kind != authority.KindLegacy:
		assert.Subset(r.T, r.AuditOperations(kind, driver.AccessReadOnly), r.surviving, "%s lacks commits", kind)
		assert.NoError(r.T, r.TryCommit(kind), "%s refuses a write", kind)
		if r.stateFile != "" && !r.isIdle {
			assert.True(r.T, strings.Contains(string(r.ReadHead(kind).Projection), "Typed by hand"), "a Todo is lost")
		}
	case r.stateFile != "":
		r.assertStateFileKept()
	case !r.isIdle:
		back := r.ReadManifest().Rollback
		require.NotNil(r.T, back, "the Goal is in Markdown files without a rollback")
		assert.EqualValues(r.T, len(r.surviving), back.RolledBackFrom.Cursor, "the rollback left commits out")
	}
	// Other hosts reach a server without this selector.
	if r.Flow.Server != "" && kind != authority.KindPostgreSQL {
		assert.Error(r.T, r.TryCommit(authority.KindPostgreSQL), "%s and the server both take writes", kind)
	}
}
