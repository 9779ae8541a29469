//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// twoHosts share a Goal: north owns it and uses exec, south has joined and runs a service.
type twoHosts struct {
	*testing.T
	server       *sharedServer
	north, south *host
	service      *clitest.Process
	claims       map[string]string // each acknowledged Todo, and who was told that it has the claim
}

// TestInteropTwoHosts_Slow: agents of two hosts race and work through crashes. After a rollback plain
// LoopX has each acknowledged commit once. The long form has 50 races in each format.
func TestInteropTwoHosts_Slow(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"v0", "v1"}[:fixture.Scale(1, 2)] {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			s := newSharedServer(t, format)
			w := &twoHosts{T: t, server: s, claims: map[string]string{},
				north: newHost(bootstrapped(t, installed.loopx), s).isolate(), south: newHost(bootstrapped(t, installed.loopx), s).isolate()}
			url := strings.Replace(s.agents, "@", ":"+agentsPassword+"@", 1)
			w.north.agent = []string{"env", "LOOPX_MIGRATE_POSTGRES=" + url, program(t, built), "exec", "--"}
			// This also starts a background process without the hook.
			w.north.plainLoopX("handoff-mode", "set", "--mode", "soft_claim").OK(t)
			w.join()
			for forced, round := 0, 0; forced < fixture.Scale(1, 50); round++ {
				if w.race(fmt.Sprint("race-", round)) {
					forced++
				} else if round > 2*forced+5 {
					t.Fatal("the claims do not collide")
				}
				w.restartService() // before the test's time limit for a process
			}
			w.crashes()
			w.rollBack()
		})
	}
}

func (w *twoHosts) acknowledged(a clitest.Result) string {
	w.Helper()
	todo := a.OK(w).Str("todo_id")
	w.claims[todo] = ""
	return todo
}

func (w *twoHosts) namesMissing(a clitest.Result, want any) {
	w.Helper()
	if got := a.OK(w).At("facts", "validation_missing"); !reflect.DeepEqual(got, want) {
		w.Errorf("validation_missing is %v, want %v\n%s", got, want, a)
	}
}

func (w *twoHosts) join() {
	if moved := w.north.moveToServer(); moved.Str("facts", "loopx", "status") != "checked" {
		w.Errorf("LoopX did not check the move: %s", moved.Text)
	}
	todo := w.acknowledged(w.north.asAgent(addTodo("validated-north", "--validation-command-json", `["true"]`)...))
	w.namesMissing(w.south.migrateAsOperator("adopt", "--to", w.server.operator, "--yes"), []any{todo})
	w.namesMissing(w.south.migrateAsOperator("status"), []any{todo})
	declarations := filepath.Join("goals", goalID, "todo-validation-declarations")
	clitest.Must(w, os.CopyFS(filepath.Join(w.south.runtime(), declarations), os.DirFS(filepath.Join(w.north.runtime(), declarations))))
	w.namesMissing(w.south.migrateAsOperator("status"), nil)
	w.service = w.south.startService()
}

func (w *twoHosts) restartService() {
	w.service.Kill()
	w.service.WaitJSON()
	w.service = w.south.startService()
}

// behindLock holds a lock while agents start, and calls then once all of them wait for it.
// It reports false if one ended before that.
func (w *twoHosts) behindLock(lock string, begin func() []*clitest.Process, then func()) (all bool) {
	holder := w.server.Connect(w, pgtest.Admin)
	defer func() { _ = holder.Close(w.Context()) }() // the server may have been killed
	_, err := holder.Exec(w.Context(), "BEGIN; "+lock)
	clitest.Must(w, err)
	agents := begin()
	clitest.Await(w, "the commits wait", func() bool {
		clitest.Must(w, holder.QueryRow(w.Context(), "SELECT count(*) = $1 FROM pg_locks WHERE NOT granted", len(agents)).Scan(&all))
		return all || slices.ContainsFunc(agents, (*clitest.Process).HasEnded)
	})
	if all {
		then()
	}
	return all
}

// race has both hosts claim one Todo, and reports whether their commits collided.
func (w *twoHosts) race(name string) bool {
	todo := w.acknowledged(w.south.asAgent(addTodo(name)...))
	agents := []string{"agent-north", "agent-south"}
	var claims []*clitest.Process
	forced := w.behindLock("SELECT FROM loopx_control_plane.authority_heads FOR UPDATE", func() []*clitest.Process {
		for i, h := range []*host{w.north, w.south} {
			claims = append(claims, h.startAgent("todo", "claim", "--todo-id", todo, "--claimed-by", agents[i], "--agent-id", agents[i]))
		}
		return claims
	}, func() {})
	answers := []clitest.Result{claims[0].WaitJSON(), claims[1].WaitJSON()}
	winner := slices.IndexFunc(answers, func(a clitest.Result) bool { return a.Exit == 0 })
	if winner < 0 || answers[1-winner].Exit == 0 {
		w.Fatalf("%s does not have one winner:\n%s\n%s", name, answers[0].Text, answers[1].Text)
	}
	w.claims[todo] = agents[winner]
	return forced && answers[1-winner].Reason() == "claim_owner_mismatch"
}

// crashes kills the gateway, and then the server, while the server executes a COMMIT.
func (w *twoHosts) crashes() {
	w.server.Exec(w, "CREATE FUNCTION public.pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END'",
		"CREATE CONSTRAINT TRIGGER pause AFTER INSERT ON loopx_control_plane.authority_commits INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.pause()")
	for operation, crash := range map[string]func(){
		"gateway-killed": w.restartService,
		"server-killed":  func() { w.server.Kill(); clitest.Must(w, w.server.Start()) },
	} {
		var add *clitest.Process
		if !w.behindLock("SELECT pg_advisory_xact_lock(1)", func() []*clitest.Process {
			add = w.south.startAgent(addTodo(operation)...)
			return []*clitest.Process{add}
		}, crash) {
			w.Fatalf("%s did not reach its COMMIT: %s", operation, add.WaitJSON().Text)
		}
		first := add.WaitJSON()
		if first.Exit == 0 {
			w.acknowledged(first)
			continue
		}
		again := w.south.asAgent(addTodo(operation)...)
		w.acknowledged(again)
		w.Logf("%s: %s, then %s", operation, first.Reason(), again.Str("status"))
	}
	w.server.Exec(w, "DROP FUNCTION public.pause CASCADE")
}

func (w *twoHosts) rollBack() {
	todo := w.acknowledged(w.south.asAgent(addTodo("validated-south", "--validation-command-json", `["true","south"]`)...))
	for _, a := range []clitest.Result{w.north.migrateAsOperator("rollback"), w.north.execute("rollback")} {
		if !strings.Contains(a.Text, "lacks the validation command of "+todo) {
			w.Errorf("the rollback does not name %s\n%s", todo, a)
		}
	}
	if late := w.south.asAgent(addTodo("too-late")...); late.Exit == 0 || !strings.Contains(late.Text, "moved out of PostgreSQL") {
		w.Errorf("after the rollback: %s", late.Text)
	}
	if status := w.south.migrateAsOperator("status"); status.Str("facts", "agents_can") != "nothing" {
		w.Errorf("after the rollback\n%s", status)
	}
	list := w.north.plainLoopX("todo", "list").OK(w)
	got, commits := map[string]string{}, 2 // bootstrap and handoff mode
	for _, todo := range list.At("todos").([]any) {
		a := clitest.Result{Fields: todo.(map[string]any)}
		got[a.Str("todo_id")] = a.Str("claimed_by")
	}
	for _, claim := range w.claims {
		if commits++; claim != "" {
			commits++
		}
	}
	if cursor := list.Str("authority_read", "cursor"); !reflect.DeepEqual(got, w.claims) || cursor != fmt.Sprint(commits) {
		w.Errorf("plain LoopX has %s commits and %v; acknowledged were %d and %v", cursor, got, commits, w.claims)
	}
}

// TestInteropDayOnPostgreSQL_Slow: the user's day has the same answers under exec as on SQLite.
func TestInteropDayOnPostgreSQL_Slow(t *testing.T) {
	t.Parallel()
	w := newWorker(t, installed.loopx)
	morning := w.save()
	want := w.lives(func() {}, func() {}, func() {})
	for _, format := range []string{"v0", "v1"} {
		w.restore(morning)
		h := newHost(w.goal, newSharedServer(t, format)).isolate()
		h.env = append(h.env, "HOME="+installed.home) // answers name it
		h.moveToServer()
		sameDay(t, want, h.lives(w))
		h.execute("rollback")
		if back := h.plainLoopX("todo", "list").OK(t); !reflect.DeepEqual(standing(back), standing(want[len(want)-1])) {
			t.Errorf("after the rollback from %s: %v", format, standing(back))
		}
	}
}
