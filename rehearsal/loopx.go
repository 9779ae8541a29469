package rehearsal

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	loopxcheck "github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/side"
)

// byLoopX says that LoopX's own program found it.
const byLoopX = "loopx"

// Names of the checks that LoopX's own program makes.
const (
	checkReads = "loopx_reads" // what it lists, against the head of the arm
	checkWorks = "loopx_works" // what it writes, against what package coordination writes
)

// greet has LoopX read the source's copy, before anything is made of it. A program that cannot
// is refused.
func (r *run) greet(ctx context.Context) (err error) {
	if r.LoopX == nil {
		return nil
	}
	if r.loopxRegistry, err = system.ReadFile(r.LoopX.Registry); err != nil {
		return &fence.RegistryError{Reason: "registry_unreadable", Detail: "the registry cannot be read"}
	}
	t, err := r.trial(ctx, r.base, r.kind, "source", "source")
	if err != nil {
		return err
	}
	defer side.Closing(t, &err)
	if r.report.Environment.LoopX, err = t.version(ctx); err != nil {
		return err
	}
	if outdated, err := t.outdated(ctx); outdated || err != nil {
		return err
	}
	list, err := t.goal(ctx, "todo", "list")
	if err != nil {
		return err
	}
	if code := list.Code(); code != "" {
		return notUsable("LoopX "+r.report.Environment.LoopX+" cannot read the goal ("+code+")", nil)
	}
	return t.compare(ctx, list)
}

// tryLoopX has LoopX read a copy of each arm and work there, as it will after the migration.
func (r *run) tryLoopX(ctx context.Context) error {
	for _, a := range r.standing() {
		if r.LoopX == nil || a.role == aside {
			continue
		}
		err := r.phase(ctx, a, "loopx", func() (err error) {
			t, err := r.trial(ctx, a.at, a.kind, a.name, a.name)
			if err != nil {
				return err
			}
			defer side.Closing(t, &err)
			if outdated, err := t.outdated(ctx); outdated || err != nil {
				return err
			}
			return errors.Join(t.reads(ctx), t.works(ctx))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// readsAgain has LoopX read what came back.
func (r *run) readsAgain(ctx context.Context, a *arm) (err error) {
	if r.LoopX == nil {
		return nil
	}
	t, err := r.trial(ctx, a.at, r.kind, a.name, "back-"+a.name)
	if err != nil {
		return err
	}
	defer side.Closing(t, &err)
	if outdated, err := t.outdated(ctx); outdated || err != nil {
		return err
	}
	if a.kind == authority.KindPostgreSQL { // it reads the store that came back, not the server
		t.listing = checkReads + "_after_rollback"
	}
	return t.reads(ctx)
}

// trial is LoopX on a copy of an arm.
type trial struct {
	*session
	run  *run
	kind authority.Kind
	arm  string
	// listing names the check of what LoopX lists.
	listing string
}

// trial copies a copy, so that nothing that LoopX does there is in an arm.
func (r *run) trial(ctx context.Context, from copied, kind authority.Kind, arm, folder string) (*trial, error) {
	at, err := r.clone(ctx, from, kind, filepath.Join(r.dir, "loopx-"+folder))
	if err != nil {
		return nil, err
	}
	if err := r.Guard.Copy(at.dir); err != nil {
		return nil, err
	}
	var gateway []string
	if kind == authority.KindPostgreSQL {
		if gateway, err = r.serve(at); err != nil {
			return nil, err
		}
	}
	l, err := r.LoopX.install(at, r.loopxRegistry, []string{south, north, owner})
	if err != nil {
		return nil, err
	}
	l.Env = append(l.Env, gateway...)
	return &trial{l, r, kind, arm, checkReads}, nil
}

// outdated reports whether the copy is in a format that this release no longer reads. That is
// a reason to migrate, so it is noted and fails nothing.
func (t *trial) outdated(ctx context.Context) (bool, error) {
	if t.kind != authority.KindFile && t.kind != authority.KindLegacy {
		return false, nil
	}
	release := loopx.Release(t.run.report.Environment.LoopX)
	c := loopxcheck.Checker{Program: loopx.Program{Release: release},
		Goal: &side.Goal{Place: t.at.place, Folder: manifest.Open(t.at.place), Stores: t.run.Stores}}
	problem, err := c.Current(ctx, manifest.Binding{Kind: t.kind}, fence.Observation{})
	if problem == nil || problem.Code != loopx.JournalOutdated && (problem.Code != loopx.LegacyReadOnly || release.ReadsLegacy()) {
		return false, err
	}
	t.run.leave("LoopX on the "+string(t.kind)+" copy of arm "+t.arm, problem.Detail)
	return true, nil
}

func (t *trial) head(ctx context.Context) (authority.Head, error) {
	return side.Ask(ctx, t.run.Stores, t.run.ownPlace(t.at, t.kind, side.AccessUntouched), side.History.Load)
}

func (t *trial) reads(ctx context.Context) error {
	list, err := t.goal(ctx, "todo", "list")
	if err != nil {
		return err
	}
	return t.compare(ctx, list)
}

// compare holds what LoopX lists against the head: cursor, digest of the records, and each Todo that
// is not archived.
func (t *trial) compare(ctx context.Context, list loopx.Reply) error {
	now, err := t.head(ctx)
	if err != nil {
		return err
	}
	h := head.Of(now.Projection)
	c := newCheck(t.listing, t.arm)
	c.same("error_code", "", list.Code())
	if t.kind != authority.KindLegacy {
		c.same("cursor", now.Cursor.String(), list.Read.Cursor)
		c.same("records_sha256", authority.DigestOf(h.Members["todos"]).String(), list.Read.Model.Digest)
	}
	said := list.Listed()
	for _, todo := range h.Todos {
		if record := canonical.MapOf(todo.Text); record.Text("archive_state") != "archive" {
			c.alike(todo.TodoID, record, said[todo.TodoID], loopx.ListedFields...)
		}
	}
	t.run.report.Verdicts = append(t.run.report.Verdicts, c.CheckVerdict)
	return nil
}

// The Todos on which package coordination and LoopX do the same.
const (
	modelTodo = madeUp + "model"
	loopxKey  = "rehearsal-loopx" // of LoopX's lease
)

// works has package coordination and LoopX create, lease, claim, renew and complete a Todo each in
// one store, and compares what they wrote.
func (t *trial) works(ctx context.Context) error {
	if t.kind == authority.KindLegacy {
		t.run.leave("work of LoopX on arm "+t.arm, "its writes are compared in stores only")
		return nil
	}
	if err := t.model(ctx); err != nil {
		return err
	}
	c := newCheck(checkWorks, t.arm)
	todo, err := t.work(ctx, c)
	if err != nil {
		return err
	}
	now, err := t.head(ctx)
	if err != nil {
		return err
	}
	h := head.Of(now.Projection)
	c.alike(todo, h.Todos.Of(modelTodo), h.Todos.Of(todo), "role", "status", "done", "archive_state", "task_class", "claimed_by", "completion_continuation", "no_followup")
	c.alike(todo, h.Leases.Of(modelTodo), h.Leases.Of(todo), "status", "owner", "version", "lease_epoch", "acquire_ttl_seconds", "write_scopes")
	t.run.report.Verdicts = append(t.run.report.Verdicts, c.CheckVerdict)
	return nil
}

// model does the work by package coordination.
func (t *trial) model(ctx context.Context) error {
	store, err := t.run.Stores.Open(ctx, t.run.ownPlace(t.at, t.kind, side.AccessWrite))
	if err != nil {
		return err
	}
	b := builder{w: Workload{Begins: t.run.now()}}
	b.create(modelTodo, `"role":"agent","task_class":"advancement_task","required_write_scopes":["rehearsal/model/**"]`)
	b.claim(south, modelTodo)
	b.ask(south, coordination.RenewWork, modelTodo, `"lease_ttl_seconds":600`)
	b.ask(south, coordination.CompleteWork, modelTodo, `"no_followup":true`)
	for i := range b.w.Operations { // the ids of the workload are taken
		b.w.Operations[i].ID = "model-" + strconv.Itoa(i+1)
	}
	_, err = (&hand{store: store, clock: t.run.Clock}).drive(ctx, b.w)
	return errors.Join(err, store.Close())
}

// work does the same by LoopX's commands, and returns the Todo that it made. Each command that LoopX
// refuses is a difference.
func (t *trial) work(ctx context.Context, c *check) (todo string, err error) {
	do := func(words ...string) (loopx.Reply, error) {
		said, err := t.goal(ctx, words...)
		if err == nil {
			c.same(words[0]+" "+words[1], "", said.Code())
		}
		return said, err
	}
	added, err := do("todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", "[P2] Rehearse "+modelTodo)
	if err != nil {
		return "", err
	}
	todo = added.TodoID
	lease := []string{"--todo-id", todo, "--owner", south, "--idempotency-key", loopxKey, "--ttl-seconds", "600"}
	for _, words := range [][]string{
		append([]string{"task-lease", "acquire", "--write-scope", "rehearsal/model/**"}, lease...),
		{"todo", "claim", "--todo-id", todo, "--claimed-by", south, "--agent-id", south},
		append([]string{"task-lease", "renew", "--expected-version", "1"}, lease...),
		{"todo", "complete", "--todo-id", todo, "--agent-id", south, "--evidence", "rehearsed", "--no-follow-up",
			"--task-lease-idempotency-key", loopxKey, "--task-lease-expected-version", "2"},
	} {
		if _, err := do(words...); err != nil {
			return todo, err
		}
	}
	return todo, nil
}

// check collects the differences that a check finds in one arm.
type check struct{ evidence.CheckVerdict }

func newCheck(name, arm string) *check {
	return &check{evidence.CheckVerdict{By: byLoopX, Check: name, Arms: []string{arm}, Outcome: parity.Equal}}
}

// same compares two values, which must be no text of a Todo.
func (c *check) same(field, want, got string) {
	c.Compared++
	if want != got {
		c.differs(parity.Difference{Code: "loopx_differs", Field: field, Values: map[string]string{"expected": want, byLoopX: got}})
	}
}

// alike compares fields of two records and names those that differ.
func (c *check) alike(todo string, want, got canonical.Map, fields ...string) {
	c.Compared++
	for _, field := range fields {
		if !loopx.SameField(want, got, field) {
			c.differs(parity.Difference{Code: "loopx_differs", TodoID: todo, Field: field})
		}
	}
}

func (c *check) differs(d parity.Difference) {
	d.Arm = c.Arms[0]
	c.Outcome = parity.Differs
	c.Total++
	c.Differences = append(c.Differences, d)
}
