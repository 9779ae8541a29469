package ladder

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// script holds the state of one run of a claim's script.
type script struct {
	l   *Ladder
	ctx context.Context
	// state and why are set by a command that ends the script without a failure.
	state, why string
	testedBy   string // set by tested-by

	dir          string // the Goal's folder
	place        authority.Place
	savedTrees   [2]string // digests from "tree save": of all files, and of LoopX's files only
	savedHistory string    // the digest from "history save"

	n            int  // the value of $N
	wasStopped   bool // a signal stopped a command before it finished
	noMoreStores bool // no higher N needs testing, usually because the command opens fewer stores
	stoppedArgs  []string
	paused       *watchedProcess
}

type scriptKey struct{}

// commands are the script commands that this package adds to testscript's own. The package comment describes them.
var commands = map[string]func(*testscript.TestScript, bool, []string){
	"loopx-migrate": negatableCommand((*script).runProgram), "next": negatableCommand((*script).runNextCommand), "answer": negatableCommand((*script).requireFields), "owner": negatableCommand((*script).runAsOtherUser),

	"goal": plainCommand((*script).createGoal, 0), "tree": plainCommand((*script).saveOrCompareFiles, 1), "history": plainCommand((*script).saveOrCompareHistory, 1), "takes-writes": plainCommand((*script).requireWritableStore, 1),
	"keep": plainCommand((*script).saveFieldInVariable, 2), "head": plainCommand((*script).writeHeadToFile, 1), "commit": plainCommand((*script).commitFromFile, 1), "edit": plainCommand((*script).editFile, 3),
	"find": plainCommand((*script).findFile, 2), "canonical": plainCommand((*script).requireCanonical, 1), "nothing-private": plainCommand((*script).checkNothingPrivate, 0),

	"kill-at": plainCommand((*script).killAtNthStoreOpen, 1), "survives": plainCommand((*script).checkRecoveryAfterKill, 0), "interrupt-at": plainCommand((*script).interruptAtNthStoreOpen, 1),
	"pause-at": plainCommand((*script).pauseAtNthStoreOpen, 1), "continue": plainCommand((*script).continuePausedCommand, 0), "give-away": plainCommand((*script).chownToOtherUser, 0),
	"server": plainCommand((*script).startServer, 0), "loopx": plainCommand((*script).runLoopX, 0), "built": plainCommand((*script).requireCommandExists, 1), "untried": plainCommand((*script).markUnverified, 1),
	"tested-by": plainCommand((*script).markTestedElsewhere, 1), "lock": plainCommand((*script).holdOperatorLock, 1),
}

// negatableCommand adapts a method to a script command that can be negated with "!".
func negatableCommand(run func(*script, *testscript.TestScript, bool, []string)) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, negated bool, args []string) {
		s, _ := ts.Value(scriptKey{}).(*script)
		run(s, ts, negated, args)
	}
}

// plainCommand adapts a method to a script command that cannot be negated and has a minimum number of arguments.
func plainCommand(run func(*script, *testscript.TestScript, []string), least int) func(*testscript.TestScript, bool, []string) {
	return negatableCommand(func(s *script, ts *testscript.TestScript, negated bool, args []string) {
		if negated {
			ts.Fatalf("this command has no opposite")
		}
		if len(args) < least {
			ts.Fatalf("%d words are missing", least-len(args))
		}
		run(s, ts, args)
	})
}

func (s *script) setup(env *testscript.Env) error {
	env.Values[scriptKey{}], env.Values[reporterKey{}] = s, env.T()
	env.Setenv("LOOPX_MIGRATE_OUTPUT", "json")
	env.Setenv("LOOPX_MIGRATE_PROGRESS", "none")
	env.Setenv("N", strconv.Itoa(s.n))
	env.Setenv("ZEROS", strings.Repeat("0", 64))
	return nil
}

// endScript ends the script early with an outcome other than failure.
func (s *script) endScript(ts *testscript.TestScript, state, why string) {
	s.state, s.why = state, why
	t, _ := ts.Value(reporterKey{}).(testscript.T)
	t.Skip(why)
}

type reporterKey struct{}

// runProgram implements "loopx-migrate ARGS...".
func (s *script) runProgram(ts *testscript.TestScript, negated bool, args []string) {
	s.runAndCheck(ts, negated, args, ts.Stdout())
}

// runAndCheck runs a loopx-migrate command, copies its output to out, and checks it with checkAnswer.
func (s *script) runAndCheck(ts *testscript.TestScript, negated bool, args []string, out io.Writer) answer {
	var text bytes.Buffer
	exit := s.l.Program(s.ctx, programEnvironment(ts), args, io.MultiWriter(&text, out), ts.Stderr())
	return s.checkAnswer(ts, negated, exit, text.Bytes())
}

// programEnvironment returns the LOOPX_MIGRATE_ variables that the script has set, as NAME=VALUE.
func programEnvironment(ts *testscript.TestScript) (set []string) {
	for _, name := range programVariables {
		if value := ts.Getenv(name); value != "" {
			set = append(set, name+"="+value)
		}
	}
	return set
}

var programVariables = []string{"LOOPX_MIGRATE_OUTPUT", "LOOPX_MIGRATE_PROGRESS", "LOOPX_MIGRATE_RUNTIME_ROOT", "LOOPX_MIGRATE_GOAL_ID",
	"LOOPX_MIGRATE_REGISTRY", "LOOPX_MIGRATE_POSTGRES", "LOOPX_MIGRATE_TENANT", "LOOPX_MIGRATE_LOOPX"}

// reasonCodePattern matches a well-formed reason code.
var reasonCodePattern = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

// checkAnswer requires that a command succeeded or, if negated, that it failed with a reason code and a one-line
// message. It records the output for nothing-private.
func (s *script) checkAnswer(ts *testscript.TestScript, negated bool, exit int, out []byte) answer {
	a := answer{}
	if err := a.decode(out); err != nil {
		ts.Fatalf("the program did not print one JSON object")
	}
	s.l.recordAnswer(a)
	said := fmt.Sprintf("exit %d, %s: %s", exit, a.field("reason_code"), a.field("sentence"))
	switch {
	case a.field("exit") != strconv.Itoa(exit):
		ts.Fatalf("%s, and the answer says exit %s", said, a.field("exit"))
	case negated && exit == 0:
		ts.Fatalf("it was not refused")
	case negated && (!reasonCodePattern.MatchString(a.field("reason_code")) || a.field("sentence") == "" || strings.Contains(a.field("sentence"), "\n")):
		ts.Fatalf("%s: a refusal has a reason code and one sentence", said)
	case !negated && exit != 0:
		ts.Fatalf("%s", said)
	}
	return a
}

// recordAnswer saves a command's output for the nothing-private check.
func (l *Ladder) recordAnswer(a answer) {
	l.shared.Lock()
	defer l.shared.Unlock()
	fmt.Fprintln(&l.shared.printed, a.field("sentence"), a.field("facts"))
}

// runNextCommand implements "next [FILE]": it runs the next command that the last output, or the output saved in
// the file, printed.
func (s *script) runNextCommand(ts *testscript.TestScript, negated bool, args []string) {
	s.runAndCheck(ts, negated, s.nextCommandArgs(ts, loadAnswer(ts, args)), ts.Stdout())
}

// loadAnswer parses the output saved in the first of files, or the last command's output if files is empty.
func loadAnswer(ts *testscript.TestScript, files []string) answer {
	a := answer{}
	ts.Check(a.decode([]byte(ts.ReadFile(append(files, "stdout")[0]))))
	return a
}

// nextCommandArgs returns the arguments of the next command that an output printed, with its placeholders filled
// in.
func (s *script) nextCommandArgs(ts *testscript.TestScript, a answer) []string {
	line := a.nextArgs()
	if len(line) == 0 {
		ts.Fatalf("there is no line to run next")
	}
	filled := make([]string, len(line))
	for i, word := range line {
		filled[i] = s.l.Fill.Replace(word)
	}
	return filled
}

// requireFields implements "answer": it checks named fields of the last output, as in "answer exit 3 reason_code
// plan_changed".
func (s *script) requireFields(ts *testscript.TestScript, negated bool, args []string) {
	a := loadAnswer(ts, nil)
	if len(args) == 1 {
		if found := a.field(args[0]); (found != "") == negated {
			ts.Fatalf("%s is %q", args[0], found)
		}
		return
	}
	if len(args) == 0 || len(args)%2 != 0 {
		ts.Fatalf("usage: answer NAME, or answer NAME VALUE...")
	}
	for pair := range slices.Chunk(args, 2) {
		if found := a.field(pair[0]); (found == pair[1]) == negated {
			ts.Fatalf("%s is %q", pair[0], found)
		}
	}
}

// saveFieldInVariable implements "keep": it copies a field of the last output to a variable, as in "keep DIGEST
// result.logical_digest".
func (s *script) saveFieldInVariable(ts *testscript.TestScript, args []string) {
	a := loadAnswer(ts, nil)
	value := a.field(args[1])
	if value == "" {
		ts.Fatalf("the answer has no %s", args[1])
	}
	ts.Setenv(args[0], value)
}

// editFile implements "edit FILE PATTERN TEXT": it replaces the first match of a regular expression in the file.
func (s *script) editFile(ts *testscript.TestScript, args []string) {
	file := ts.MkAbs(args[0])
	pattern, err := regexp.Compile(args[1])
	ts.Check(err)
	text := []byte(ts.ReadFile(file))
	at := pattern.FindSubmatchIndex(text)
	if at == nil {
		ts.Fatalf("%s holds nothing like %s", filepath.Base(file), args[1])
	}
	edited := append(pattern.Expand(text[:at[0]:at[0]], []byte(args[2]), text, at), text[at[1]:]...)
	ts.Check(atomicfile.Replace(file, 0o600, edited))
}

// findFile implements "find VARIABLE PATTERN": it sets the variable to the only file that matches the glob.
func (s *script) findFile(ts *testscript.TestScript, args []string) {
	files, err := filepath.Glob(filepath.Clean(args[1]))
	ts.Check(err)
	if len(files) != 1 {
		ts.Fatalf("there are %d such files", len(files))
	}
	ts.Setenv(args[0], files[0])
}

// requireCanonical implements "canonical FILE": it fails unless the file is JSON in LoopX's canonical form.
func (s *script) requireCanonical(ts *testscript.TestScript, args []string) {
	text := []byte(ts.ReadFile(args[0]))
	form, err := canonical.Append(nil, text)
	ts.Check(err)
	if !bytes.Equal(bytes.TrimSpace(text), form) {
		ts.Fatalf("it is not in canonical form")
	}
}

// answer is a command's JSON output.
type answer map[string]any

func (a *answer) decode(text []byte) error {
	numbers := json.NewDecoder(bytes.NewReader(text))
	numbers.UseNumber()
	return numbers.Decode(a)
}

// field returns the value at a dotted path in the output or in its facts, such as exit, authority.kind,
// stores.0.cursor or stores.len. A value that is not a string is returned as JSON, and a missing one as "".
func (a answer) field(name string) string {
	words := strings.Split(name, ".")
	var at any = map[string]any(a)
	if _, top := a[words[0]]; !top {
		at = a["facts"]
	}
	for _, word := range words {
		switch value := at.(type) {
		case map[string]any:
			at = value[word]
		case []any:
			i, err := strconv.Atoi(word)
			switch {
			case word == "len":
				at = json.Number(strconv.Itoa(len(value)))
			case err != nil || i < 0 || i >= len(value):
				return ""
			default:
				at = value[i]
			}
		default:
			return ""
		}
	}
	switch value := at.(type) {
	case nil:
		return ""
	case string:
		return value
	case json.Number:
		return value.String()
	}
	text, err := json.Marshal(at)
	if err != nil {
		return ""
	}
	return string(text)
}

// nextArgs returns the arguments of the printed next command. It drops the program's name, which is either one
// word or "go run ./cmd/loopx-migrate".
func (a answer) nextArgs() []string {
	var next struct{ Argv []string }
	if err := json.Unmarshal([]byte(a.field("next")), &next); err != nil || len(next.Argv) == 0 {
		return nil
	}
	if next.Argv[0] == "go" {
		return next.Argv[min(3, len(next.Argv)):]
	}
	return next.Argv[1:]
}
