//go:build unix

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// JSONResult is what --output json printed, as far as tests look at it.
type JSONResult struct {
	Status     string `json:"status"`
	ReasonCode string `json:"reason_code"`
	Sentence   string `json:"sentence"`
	Exit       int    `json:"exit"`
	Facts      struct {
		Stores []struct {
			Kind         string              `json:"kind"`
			Verified     bool                `json:"verified"`
			Format       string              `json:"format"`
			Cursor       string              `json:"cursor"`
			Transactions int                 `json:"transactions"`
			Receipts     int                 `json:"receipts"`
			Findings     []authority.Finding `json:"findings"`
			Defect       map[string]any      `json:"defect"`
		} `json:"stores"`
		State       string      `json:"state"`
		Position    string      `json:"position"`
		Holds       []hold.Hold `json:"holds"`
		WriterFence struct {
			FenceID string `json:"fence_id"`
		} `json:"writer_fence"`
		Where    map[string]any    `json:"where"`
		Replayed bool              `json:"replayed"`
		Result   map[string]any    `json:"result"`
		Observed map[string]string `json:"observed_now"`
	} `json:"facts"`
	Next *NextCommand  `json:"next"`
	Ways []NextCommand `json:"ways"`
}

// NextCommand is a command that the JSON output advises to run next.
type NextCommand struct {
	Argv []string `json:"argv"`
	Need string   `json:"need"`
}

// RunJSON runs a command with --output json and demands its exit status.
func RunJSON(t *testing.T, exit int, args ...string) JSONResult {
	t.Helper()
	got := Run(t, append([]string{"--output=json"}, args...)...)
	var o JSONResult
	got.Want(t, exit).Decode(t, &o)
	if o.Exit != exit || got.Stderr != "" {
		t.Fatalf("want the exit status in the object too, and nothing on standard error\n%s", got)
	}
	return o
}

// WithArgs returns a copy of flags, followed by args.
func WithArgs(flags []string, args ...string) []string {
	return append(append([]string{}, flags...), args...)
}

// PreviewAndExecute previews a command and runs the line that the preview printed.
func PreviewAndExecute(t *testing.T, exit int, args ...string) JSONResult {
	t.Helper()
	preview := RunJSON(t, 0, args...)
	if preview.Next == nil {
		t.Fatalf("%v: the preview printed no line to run next", args)
	}
	return RunJSON(t, exit, preview.Next.Argv[2:]...) // after the program and --output=json
}

// OmitFlags returns a command without the named flags.
func OmitFlags(argv []string, names ...string) []string {
	return cmdline.Split(argv).Without(names...).Argv()
}

// FaultInjectingProgram returns the path of the program built with fault injection.
func FaultInjectingProgram(t testing.TB) string {
	t.Helper()
	return fixture.Program(t, "loopx-migrate", "faultinject")
}

// StartWithFaults starts that program. The host's variables select the faults.
func StartWithFaults(h clitest.Host, args ...string) *clitest.Process {
	h.T.Helper()
	return h.Start(append([]string{FaultInjectingProgram(h.T)}, args...)...)
}

// Effects counts the durable effects of a command that is executed undisturbed.
func Effects(t *testing.T, args ...string) int {
	t.Helper()
	return len(EffectLines(t, args...))
}

// EffectLines runs a command, and returns a line for each durable effect.
func EffectLines(t *testing.T, args ...string) []string {
	t.Helper()
	trace := filepath.Join(t.TempDir(), "trace")
	if got := StartWithFaults(clitest.Local(t).With("LM_FAULT_TRACE="+trace), args...).Wait(); got.Exit != 0 {
		t.Fatalf("%v: exit %d %s", args, got.Exit, got.Stderr)
	}
	text, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Collect(strings.Lines(string(text)))
}

// FilledIn is a printed line as a person runs it who accepts what is in it.
func FilledIn(line string) string {
	return strings.NewReplacer(output.OwnerToFill, "ops", output.ReasonToFill, "it is a test").Replace(line)
}

// AllFilledIn is FilledIn for a line in words.
func AllFilledIn(argv []string) []string {
	filled := make([]string, len(argv))
	for i, word := range argv {
		filled[i] = FilledIn(word)
	}
	return filled
}

// Run runs the program as a process of its own.
func Run(t *testing.T, args ...string) clitest.Result {
	t.Helper()
	return RunOn(clitest.Local(t), args...)
}

// RunOn is RunCLI for a list of arguments, such as a printed command, whose blanks it fills in.
func RunOn(h clitest.Host, args ...string) clitest.Result {
	h.T.Helper()
	return h.RunCLI("", AllFilledIn(args)...)
}

// StartOn is RunOn without waiting.
func StartOn(h clitest.Host, args ...string) *clitest.Process {
	h.T.Helper()
	return h.Start(append([]string{"loopx-migrate"}, AllFilledIn(args)...)...)
}

// CommandIn is the command of a line: its first word that is no flag.
func CommandIn(argv []string) string {
	for _, word := range argv[1:] {
		if !strings.HasPrefix(word, "-") {
			return word
		}
	}
	return ""
}

// BuiltProgram is the program, as these tests run it.
func BuiltProgram(t *testing.T) string {
	t.Helper()
	return fixture.Program(t, "loopx-migrate")
}

// RunProgramJSON runs the program and reads what it says, which must come with that status.
func RunProgramJSON(t *testing.T, program string, exit int, words ...string) (a struct {
	Reason string `json:"reason_code"`
	Facts  struct {
		Rehearsal *evidence.Rehearsal `json:"rehearsal"`
	} `json:"facts"`
	Next struct {
		Argv []string `json:"argv"`
		Need string   `json:"need"`
	} `json:"next"`
}) {
	t.Helper()
	clitest.Local(t).Run(append([]string{program}, words...)...).Want(t, exit).Decode(t, &a)
	return a
}
