package main

import (
	"fmt"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// hostedProject is a project whose Goal is in a database of its own.
type hostedProject struct {
	clitest.Host
	server *e2e.ServerCase
}

func newHostedProjects(t *testing.T) (own, other hostedProject) {
	t.Helper()
	machine := e2e.NewManyGoals(t, 2)
	var projects [2]hostedProject
	for i := range projects {
		id := fmt.Sprintf("g%02d", i)
		server, _ := e2e.NewServerCase(t, "62-restored-database-incarnation", id)
		p := hostedProject{machine.In(machine.Subfolder(i, id)).With("PGPASSWORD=" + server.Password()), server}
		p.run("cutover", "--to=sqlite", "--writers-stopped", "--handoff-mode=soft_claim", "--max-stall=5m", "--yes").OK(t)
		p.run(append(server.WholeMove(), "--tenant=t1", "--yes")...).OK(t)
		projects[i] = p
	}
	return projects[0], projects[1]
}

func (p hostedProject) run(args ...string) clitest.Result {
	p.T.Helper()
	return p.RunCLI("--output=json", args...)
}

func (p hostedProject) rotateIdentity() {
	p.T.Helper()
	server := pgstore.Server{DSN: p.server.DSN(pgtest.Admin)}
	old, err := pgstore.InstalledIdentity(p.T.Context(), server)
	clitest.Must(p.T, err)
	clitest.Must(p.T, pgstore.RotateIdentity(p.T.Context(), server, old, pgstore.NewIdentity()))
}

// adoptAllAfterRotation follows the printed commands until the project's Goal is adopted, and returns the last result.
func (p hostedProject) adoptAllAfterRotation(flags ...string) clitest.Result {
	p.T.Helper()
	p.rotateIdentity()
	held := p.run(append(flags, "adopt", "--all")...)
	held.WantRefusal(p.T, 3, "identity_rotated")
	preview := e2e.RunOn(p.Host, held.NextAccepted(p.T)[1:]...).OK(p.T)
	done := e2e.RunOn(p.Host, preview.Next(p.T)[1:]...).Want(p.T, 0, "Adopted 1 Goal.")
	p.run("status").OK(p.T)
	return done
}

// runCommandOfOtherGoal runs the command that a result gives for the only Goal that it has left out.
func (p hostedProject) runCommandOfOtherGoal(result clitest.Result) clitest.Result {
	p.T.Helper()
	var printed struct {
		Facts struct {
			Others []otherGoal `json:"other_goals"`
		}
	}
	result.Decode(p.T, &printed)
	if len(printed.Facts.Others) != 1 {
		p.T.Fatalf("want one Goal left out\n%s", result)
	}
	return e2e.RunOn(p.Host, printed.Facts.Others[0].Argv[1:]...)
}

func TestAdoptAllLeavesOutAnotherProjectWhosePreviewFails_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	own, _ := newHostedProjects(t)
	done := own.adoptAllAfterRotation("--postgres", own.server.URLForRole(own.server.Operator))
	own.runCommandOfOtherGoal(done).WantRefusal(t, 3, "nothing_to_adopt")

	// With nothing left to adopt here, the other's failure still does not become this project's.
	again := own.run("--postgres", own.server.URLForRole(own.server.Operator), "adopt", "--all")
	again.WantRefusal(t, 3, "nothing_to_adopt")
	again.Want(t, 3, "its preview failed")
}

func TestAdoptAllLeavesOutAnotherProjectWithAHold_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	own, other := newHostedProjects(t)
	other.rotateIdentity()
	done := own.adoptAllAfterRotation()
	own.runCommandOfOtherGoal(done).WantRefusal(t, 3, "identity_rotated")

	// This project has nothing left to adopt, so the other's hold is reported, and can be accepted.
	held := own.run("adopt", "--all")
	held.WantRefusal(t, 3, "identity_rotated")
	e2e.RunOn(own.Host, append(held.NextAccepted(t)[1:], "--yes")...).OK(t)
	other.run("status").OK(t)
}

func TestAdoptAllDoesNotCloseTheServerOfAnotherProject_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	own, other := newHostedProjects(t)
	other.server.Exec(t, "ALTER ROLE "+other.server.Operator+" NOLOGIN")
	other.run(slices.Concat(e2e.GiveUp, []string{"--yes"})...).OK(t)
	other.server.Exec(t, "ALTER ROLE "+other.server.Operator+" LOGIN")

	own.adoptAllAfterRotation()
	refused := own.run("adopt", "--all", "--yes")
	refused.WantRefusal(t, 3, "nothing_to_adopt")
	other.run("status").Want(t, 6, "a second copy of the Goal is open")

	preview := own.runCommandOfOtherGoal(refused).OK(t)
	e2e.RunOn(own.Host, preview.Next(t)[1:]...).OK(t)
	other.run("status").OK(t)
}
