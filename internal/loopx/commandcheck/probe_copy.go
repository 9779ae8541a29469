package commandcheck

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// The further agents of probes.
const (
	stranger = check.Agent + "-stranger" // is not registered
	editor   = check.Agent + "-editor"   // may update the Todos of others
	overseer = check.Agent + "-overseer" // may complete them, if it gives a reason
)

// ProbeCopy describes the copy that takes the probes. It has only the Goal's id and the form of its head, so none of
// the Goal's restrictions can be the cause of a refusal.
type ProbeCopy struct {
	Dir     string
	Stores  driver.Drivers
	Session *loopx.Session
	Release loopx.Release
	// Kind is SQLite or the journal.
	Kind authority.Kind
	// Head is one of the Goal's that this LoopX can read.
	Head head.Head
}

// Prober sends LoopX requests that must not commit, or only once.
type Prober struct {
	runner
	stores    driver.Drivers
	store     driver.Ref
	stateFile string
	// empty is the head to which each request's samples are added.
	empty authority.Canonical
	// samples and commits make ids unique, so that no request finds another one's receipt.
	samples, commits int
}

// NewProber creates the copy. The caller removes its folder.
func NewProber(ctx context.Context, c ProbeCopy) (*Prober, error) {
	place, err := authority.NewPlace(filepath.Join(c.Dir, "runtime"), c.Head.Members.Text("goal_id"))
	if err != nil {
		return nil, err
	}
	project := filepath.Join(c.Dir, "project")
	goal, err := createProject(project, place)
	if err != nil {
		return nil, err
	}
	p := &Prober{stores: c.Stores, empty: emptyHeadLike(c.Head)}
	p.store = (&storeops.Goal{Place: place}).Ref(c.Kind, driver.AccessWrite)
	p.Driver = check.Driver{Session: c.Session, Goal: goal, Dir: c.Dir}
	p.stateFile = loopx.Copy{Project: project, Place: place}.StateFile()
	p.Release = c.Release
	p.Load = p.loadHead
	if err := p.createStore(ctx); err != nil {
		return nil, err
	}
	return p, c.Session.Give(c.Dir)
}

func emptyHeadLike(h head.Head) authority.Canonical {
	empty := head.Head{Members: canonical.Map{}}
	for _, name := range []string{"schema_version", "goal_id", "source_authority", "partitions", "todo_read_model"} {
		if value, has := h.Members[name]; has {
			empty.Members[name] = value
		}
	}
	empty.Members.SetText("handoff_mode", "hard_lease")
	return empty.Spell()
}

// createProject writes a registry, a state file and a writer fence.
func createProject(dir string, place authority.Place) (loopx.Goal, error) {
	grants := []fields{
		{"agent_id": editor, "actions": []string{"update"}, "requires_reason": false},
		{"agent_id": overseer, "actions": []string{"complete"}, "requires_reason": true},
	}
	entry := fields{
		"id":           place.GoalID(),
		"status":       "active",
		"domain":       "rehearsal",
		"adapter":      fields{"kind": "generic_project_goal_v0", "status": "connected"}, // a turn needs one
		"coordination": fields{"todo_lifecycle_authority": grants},
	}
	project := loopx.Copy{Project: dir, Place: place, Agents: []string{check.Agent, Peer, editor, overseer}}
	// If the folder lies in a git repository, LoopX would give even a gated agent a turn to make itself a worktree.
	project.Settings = fields{"workspace_guard_policy": fields{"peer_independent_worktree_required": false}}
	goal, err := project.Register(encode(fields{"goals": []fields{entry}}))
	if err != nil {
		return goal, err
	}
	const state = "# Samples\n\n## User Todo\n\n## Agent Todo\n\n## Completed Work Archive\n"
	return goal, errors.Join(
		atomicfile.Replace(project.StateFile(), 0o600, []byte(state)),
		atomicfile.MkdirAll(filepath.Dir(place.WriterFence()), 0o700),
		fence.ColdImport{OperationID: check.Agent}.EngageOldest(place),
	)
}

func (p *Prober) createStore(ctx context.Context) (err error) {
	place, ref := p.Goal.Place, p.store
	ref.Identity = storeops.MintIdentity(ref.Kind, place.GoalID(), check.Agent)
	if ref.Kind == authority.KindFile {
		ref.Format = p.Release.Journal()
	}
	if err := atomicfile.MkdirAll(filepath.Dir(ref.Path), 0o700); err != nil {
		return err
	}
	store, err := p.stores.Begin(ctx, ref)
	if err != nil {
		return err
	}
	defer storeops.Closing(store, &err)
	if _, err := store.Commit(ctx, p.newCommit(p.empty)); err != nil {
		return err
	}
	if ref.Kind == authority.KindFile { // early releases refuse a selector that names it
		return nil
	}
	return fence.Select(place, fence.Selection{Provider: ref.Kind, GoalID: place.GoalID(), StoreIdentity: ref.Identity})
}

func (p *Prober) newCommit(projection authority.Canonical) authority.CommitRequest {
	p.commits++
	return authority.CommitRequest{
		OperationID: "samples-" + strconv.Itoa(p.commits),
		Events:      []byte("[]"),
		Receipts:    []byte("[]"),
		Projection:  projection,
	}
}

// replaceHead commits a head. Each request gets its own, which keeps LoopX fast, and a fault from affecting the next.
func (p *Prober) replaceHead(ctx context.Context, h head.Head) (err error) {
	store, err := p.stores.Open(ctx, p.store)
	if err != nil {
		return err
	}
	defer storeops.Closing(store, &err)
	before, err := store.Load(ctx)
	if err != nil {
		return err
	}
	request := p.newCommit(h.Spell())
	request.Expected = before.Revision
	p.now = head.Of(request.Projection)
	_, err = store.Commit(ctx, request)
	return err
}

func (p *Prober) loadHead(ctx context.Context) (head.Head, error) {
	ref := p.store
	ref.Access = driver.AccessReadOnly
	now, err := storeops.Query(ctx, p.stores, ref, authority.History.Load)
	return head.Of(now.Projection), err
}
