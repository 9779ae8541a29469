package ladder

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/selftest/tour"
	"github.com/loopx-project/loopx-migrate/testdata/fixtures"
)

// startServer implements "server": it starts an empty private PostgreSQL server for the rest of the script, and
// sets $SERVER to its URL.
func (s *script) startServer(ts *testscript.TestScript, _ []string) {
	programs := pgserver.Programs()
	if programs == "" {
		s.endScript(ts, Unverified, "no PostgreSQL server programs are installed here")
	}
	cluster, err := pgserver.New(programs)
	ts.Check(err)
	ts.Defer(func() {
		if err := cluster.Remove(); err != nil {
			s.state, s.why = Fail, "the server cannot be removed"
		}
	})
	url := cluster.IsolatedURL("postgres", pgserver.Admin)
	ts.Setenv("SERVER", url)
	ts.Setenv("LOOPX_MIGRATE_POSTGRES", url)
	ts.Setenv("LOOPX_MIGRATE_TENANT", tour.Tenant)
}

// runLoopX implements "loopx [ARGS...]": it runs a LoopX command on the Goal. Without arguments, it makes later
// commands use the real LoopX as the test writer that a freeze must refuse.
func (s *script) runLoopX(ts *testscript.TestScript, args []string) {
	if s.l.LoopX == "" {
		s.endScript(ts, Unverified, "--with-loopx names LoopX's own program")
	}
	if len(args) == 0 {
		ts.Setenv("LOOPX_MIGRATE_LOOPX", s.l.LoopX)
		ts.Setenv("LOOPX_MIGRATE_REGISTRY", registryPath(s.dir))
		return
	}
	reply, err := (&loopx.Installation{Program: s.l.LoopX}).Run(s.ctx, loopx.Goal{Registry: registryPath(s.dir), Place: s.place}.Command(args...))
	ts.Check(err)
	_, err = ts.Stdout().Write(reply.Text)
	ts.Check(err)
	if reply.Code() != "" {
		ts.Fatalf("LoopX refused %s: %s", loopx.Verb(args), reply.Code())
	}
}

// requireCommandExists implements "built COMMAND [FLAG]": it ends the script as pending if the program lacks the
// command or the flag.
func (s *script) requireCommandExists(ts *testscript.TestScript, args []string) {
	var out bytes.Buffer
	exit := s.l.Program(s.ctx, nil, []string{args[0], "--help"}, &out, io.Discard)
	switch {
	case exit != 0:
		s.endScript(ts, Pending, "there is no command "+args[0])
	case len(args) > 1 && !strings.Contains(out.String(), args[1]):
		s.endScript(ts, Pending, args[0]+" has no flag "+args[1])
	}
}

// markUnverified implements "untried REASON": it ends the script as unverified.
func (s *script) markUnverified(ts *testscript.TestScript, args []string) {
	s.endScript(ts, Unverified, strings.Join(args, " "))
}

// markTestedElsewhere implements "tested-by COMMAND...": it ends the claim as unverified, on every machine.
func (s *script) markTestedElsewhere(ts *testscript.TestScript, args []string) {
	s.testedBy = strings.Join(args, " ")
	s.endScript(ts, Unverified, "only "+s.testedBy+" can test it")
}

// checkNothingPrivate implements "nothing-private [FILE]": it fails if the file, or without one any output that a
// script has received so far, contains a path, a credential or a Todo's text.
func (s *script) checkNothingPrivate(ts *testscript.TestScript, args []string) {
	private, err := s.l.Private()
	ts.Check(err)
	if len(args) > 0 {
		if private.Scan(filepath.Base(args[0]), []byte(ts.ReadFile(args[0]))) != nil {
			ts.Fatalf("it holds something private")
		}
		return
	}
	s.l.shared.Lock()
	printed := []byte(s.l.shared.printed.String())
	s.l.shared.Unlock()
	if len(printed) == 0 {
		ts.Fatalf("no command has run, so there is nothing to look at")
	}
	for line := range bytes.Lines(printed) {
		if err := private.Scan("answer.json", line); err != nil {
			ts.Fatalf("%s", strings.SplitN(err.Error(), ":", 2)[0])
		}
	}
}

// Private returns what no output may contain: the paths of the disposable Goals, and the texts of the sample Goal
// from which they were copied.
func (l *Ladder) Private() (evidence.Private, error) {
	p := evidence.Private{Paths: []string{l.shared.dir}}
	goal, err := fixtures.GoalFileV0()
	if err != nil {
		return p, err
	}
	text, err := fs.ReadFile(goal, "runtime/authority/file-v0/authority-store-"+authority.GoalHash16(tour.Goal)+".json")
	if err != nil {
		return p, err
	}
	var document struct {
		Head json.RawMessage `json:"head"`
	}
	err = json.Unmarshal(text, &document)
	p.Texts = evidence.TextsOf(authority.Canonical(document.Head))
	return p, err
}

// evalCondition evaluates the conditions [server] and [loopx], which scripts can use besides testscript's own.
func (s *script) evalCondition(name string) (bool, error) {
	switch name {
	case "server":
		return pgserver.Programs() != "", nil
	case "loopx":
		return s.l.LoopX != "", nil
	}
	return false, fmt.Errorf("there is no condition %q", name)
}
