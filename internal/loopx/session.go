package loopx

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

const (
	answerLimit = 256 << 20
	stderrLimit = 64 << 10
	// minIdleTime ends LoopX's background process if this one is killed before Close.
	// A much shorter time lets it end in the middle of a command on a busy host.
	minIdleTime = time.Minute
	// outputGrace is how long output is read after a command has ended: a background process may keep it open.
	outputGrace = time.Second
)

// Session runs commands of one LoopX. LoopX keeps one background process per
// temporary folder, so a folder of the session's own keeps it apart from the
// agents' process and lets Close end it.
type Session struct {
	// Dir is a private folder that Close removes.
	Dir string
	// Env is the environment of the commands.
	Env []string
	// Package is the folder of LoopX's Python package. It is "" unless the session is isolated and the program shows it.
	Package string

	node    string      // the Node.js of an isolated session
	inner   []string    // the Python and the script that replace LoopX's own launcher in a fork; nil for any other
	forks   *forkServer // nil if each command starts its own Python
	forkEnv []string    // replaces the environment of a fork, if forks belongs to another session
	home    string      // below Dir: the commands' own temporary folder, and their home if they are isolated
	command []string
	workDir string
	timeout time.Duration
	as      *system.Account
	// needsCleanShutdown is set if the background process may have work left: a command of the session failed, or the
	// user has set a compile cache, which Node.js writes when it exits.
	needsCleanShutdown *atomic.Bool
}

// RunError says that LoopX gave no answer.
type RunError struct {
	Why string
	Err error
	// Unreadable says that the command ended, but its output was not a valid answer.
	Unreadable bool
	// TimedOut says that the command was ended at its time limit.
	TimedOut bool
	// GaveUp says that LoopX ran out of its own time during a write, which may still commit.
	GaveUp bool
}

// Error returns Why without the cause.
func (e *RunError) Error() string { return e.Why }

// Unwrap returns the cause.
func (e *RunError) Unwrap() error { return e.Err }

// Explain returns the message of a session's error with its cause, which may be LoopX's own message.
func Explain(err error) string {
	why, _, _ := strings.Cut(err.Error(), "\n")
	if run, is := errors.AsType[*RunError](err); is && run.Err != nil {
		why += " (" + Explain(run.Err) + ")"
	}
	return why
}

// Owner returns the account that LoopX must run as so that it creates no root-owned files in dir. It is nil if this
// process's user will do.
func Owner(dir string) *system.Account {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return nil
	}
	if file, known := system.Of(info); known && file.UID != 0 {
		return &system.Account{UID: file.UID, GID: file.GID}
	}
	return nil
}

// Session prepares to run a program as agents do: in the project and with the user's environment. The commands run as
// the account as, unless it is nil.
func (i *Installation) Session(p Program, as *system.Account) (*Session, error) {
	dir, err := os.MkdirTemp("", "loopx-migrate-loopx-")
	if err != nil {
		return nil, err
	}
	s := (&Session{command: []string{p.launcher}, as: cmp.Or(as, p.as), needsCleanShutdown: &atomic.Bool{}}).For(i)
	if s.Dir, err = filepath.Abs(dir); err == nil {
		s.home = filepath.Join(s.Dir, "home")
		err = s.makeHome()
	}
	if err != nil {
		return nil, errors.Join(err, system.RemoveAll(dir))
	}
	s.Env = slices.Concat([]string{"HOME=" + s.home}, userEnvironment(s.as), []string{"PATH=" + i.searchPath()}, s.fixedEnv())
	if node := os.Getenv(nodeVariable); node != "" { // like PATH, it also applies to another account
		s.Env = append(s.Env, nodeVariable+"="+node)
	}
	s.needsCleanShutdown.Store(getenv(s.Env, compileCache) != "")
	return s, nil
}

// For returns a copy of the session that runs its commands in the installation's project, with its timeout.
func (s *Session) For(i *Installation) *Session {
	in := *s
	in.timeout = i.timeout()
	in.workDir = i.Dir()
	if s.as != nil {
		in.workDir = i.projectDir()
	}
	return &in
}

// makeHome creates the commands' home folder and gives it to their account. Dir itself keeps its owner, so that the
// account cannot redirect what root writes there.
func (s *Session) makeHome() error {
	if err := os.Mkdir(s.home, 0o700); err != nil {
		return err
	}
	return s.Give(s.home)
}

// userEnvironment returns the user's environment without this program's settings and credentials. Another account
// gets only its HOME, through which pip --user and version managers find their files; other variables may hold root's
// secrets.
func userEnvironment(as *system.Account) []string {
	if as == nil {
		return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "PG") || strings.HasPrefix(v, "LOOPX_MIGRATE_") })
	}
	if u, err := user.LookupId(strconv.Itoa(as.UID)); err == nil {
		return []string{"HOME=" + u.HomeDir}
	}
	return nil
}

// Account is the account that the commands run as, nil for this process's user.
func (s *Session) Account() *system.Account { return s.as }

// Give changes the owner of a disposable folder to the account that the commands run as, and lets that account
// traverse the parent. The folder itself is changed last, so that the account cannot alter entries that are still to
// be processed.
func (s *Session) Give(dir string) error {
	if s.as == nil {
		return nil
	}
	var paths []string
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	})
	for _, path := range slices.Backward(paths) {
		err = errors.Join(err, os.Lchown(path, s.as.UID, s.as.GID))
	}
	return errors.Join(err, os.Chmod(filepath.Dir(dir), 0o711))
}

// writeFolder creates a folder with the given files, named by relative path, and gives it to the session's account.
func (s *Session) writeFolder(dir string, files map[string][]byte) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, text, 0o600)); err != nil {
			return err
		}
	}
	return s.Give(dir)
}

func (s *Session) fixedEnv() []string {
	// On a large Goal the pauses between requests are long too, and a new process would verify a journal again.
	idle := min(max(minIdleTime, s.timeout), time.Hour)
	return []string{"TMPDIR=" + s.home, "TEMP=" + s.home, "TMP=" + s.home, "PYTHONUTF8=1", "PYTHONDONTWRITEBYTECODE=1",
		"LOOPX_USAGE_PING=0", "LOOPX_EFFECT_RUNTIME_IDLE_MS=" + strconv.FormatInt(idle.Milliseconds(), 10),
		"LOOPX_CONTEXT_DELIVERY=off", // from 2.2, a turn's decision may otherwise be saved in a file
		"LOOPX_MIGRATE_HOOK=off"}     // a session that needs the hook brings its own
}

// Close ends LoopX's background process and removes the session's folder.
func (s *Session) Close() error {
	if s.forks != nil {
		s.forks.stop()
	}
	return errors.Join(s.stopRuntimes(), system.RemoveAll(s.Dir))
}

type output struct {
	stdout, stderr BoundedBuffer
	exit           int
}

// errorLine returns the most informative line of standard error: the last, or the first for a version manager, which
// appends advice.
func (o *output) errorLine() string {
	lines := strings.Split(strings.TrimSpace(o.stderr.Text.String()), "\n")
	if strings.HasPrefix(lines[0], "pyenv:") || strings.HasPrefix(lines[0], "mise ") {
		return lines[0]
	}
	return lines[len(lines)-1]
}

func (s *Session) run(ctx context.Context, args ...string) (*output, error) {
	return s.runBefore(ctx, time.Now().Add(s.timeout), args)
}

func (s *Session) runBefore(ctx context.Context, deadline time.Time, args []string) (*output, error) {
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	out := &output{stdout: BoundedBuffer{Left: answerLimit}, stderr: BoundedBuffer{Left: stderrLimit}}
	var err error
	if s.forks == nil || !s.forks.run(limited, s.workDir, s.forkEnv, args, out) {
		err = s.execute(limited, args, out)
	}
	if err != nil || out.exit != 0 || limited.Err() != nil {
		s.needsCleanShutdown.Store(true)
	}
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case limited.Err() != nil:
		return nil, &RunError{Why: "it did not answer within " + s.timeout.String(), TimedOut: true}
	case err != nil:
		return nil, &RunError{Why: "it cannot be started", Err: err}
	}
	return out, nil
}

// Output runs LoopX with any arguments. An error means that it did not run to its end.
func (s *Session) Output(ctx context.Context, args ...string) (stdout, stderr string, exit int, err error) {
	out, err := s.run(ctx, args...)
	if err != nil {
		return "", "", 0, err
	}
	return out.stdout.Text.String(), out.stderr.Text.String(), out.exit, nil
}

// execute runs a command in a new process. An error means that it did not start.
func (s *Session) execute(ctx context.Context, args []string, out *output) error {
	cmd := s.newCommand(ctx, slices.Concat(s.command, args))
	cmd.Stdout, cmd.Stderr = &out.stdout, &out.stderr
	cmd.Stdin = strings.NewReader("") // under Wine, Python does not start on the null device
	err := cmd.Run()
	if cmd.ProcessState == nil {
		return err
	}
	out.exit = cmd.ProcessState.ExitCode()
	return nil
}

// newCommand prepares a process with the session's folder, environment and account. The end of ctx kills its group.
func (s *Session) newCommand(ctx context.Context, argv []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = s.workDir, s.Env, outputGrace
	system.Group(cmd)
	if s.as != nil {
		system.As(cmd, *s.as)
	}
	return cmd
}

// Goal is where LoopX finds a Goal.
type Goal struct {
	Registry string
	Place    authority.Place
}

// Args are LoopX's arguments for a command on the Goal.
func (g Goal) Args(command ...string) []string {
	return slices.Concat([]string{"--registry", g.Registry, "--runtime-root", g.Place.Root(), "--format", "json"},
		command, []string{"--goal-id=" + g.Place.GoalID()})
}

// Reply is the part of LoopX's answer that is compared.
type Reply struct {
	OK         *bool             `json:"ok"`
	TodoID     string            `json:"todo_id"`
	ErrorCode  string            `json:"error_code"`
	ReasonCode string            `json:"reason_code"`
	Message    any               `json:"error"` // may hold paths
	Todos      []json.RawMessage `json:"todos"`
	Lease      struct {
		Version int `json:"version"`
	} `json:"lease"`
	Read struct {
		Cursor   string             `json:"cursor"`
		Revision authority.Revision `json:"provider_revision"`
		Model    struct {
			Digest string `json:"records_sha256"`
		} `json:"todo_read_model"`
	} `json:"authority_read"`
	// Text is the whole answer.
	Text []byte `json:"-"`
}

// genericRefusalCode stands in for the code of a refusal that has none.
const genericRefusalCode = "refused"

// Code is why LoopX refused, or "" if it did not.
func (r Reply) Code() string {
	if *r.OK {
		return ""
	}
	return cmp.Or(r.ErrorCode, r.ReasonCode, genericRefusalCode)
}

// Refusal is the code of a refusal with LoopX's own message, or "" if it did not refuse.
func (r Reply) Refusal() string {
	message, _ := r.Message.(string)
	if message, _, _ = strings.Cut(strings.TrimSpace(message), "\n"); *r.OK || message == "" || message == r.Code() {
		return r.Code()
	}
	return r.Code() + ": " + message
}

// Cause is like Refusal, for a sentence that already says that LoopX refused.
func (r Reply) Cause() string { return strings.TrimPrefix(r.Refusal(), genericRefusalCode+": ") }

// Verb is a command without its flags.
func Verb(command []string) string {
	if flags := slices.IndexFunc(command, func(word string) bool { return strings.HasPrefix(word, "-") }); flags >= 0 {
		command = command[:flags]
	}
	return strings.Join(command, " ")
}

// Run runs a command on a Goal. command is the group, the verb and the flags. A refusal by LoopX is returned as a
// Reply, not as an error.
func (s *Session) Run(ctx context.Context, g Goal, command ...string) (Reply, error) {
	registry, err := pathname.Abs(g.Registry)
	if err != nil {
		return Reply{}, err
	}
	return s.runAndDecode(ctx, command, Goal{registry, g.Place}.Args(command...))
}

func (s *Session) runAndDecode(ctx context.Context, command, args []string) (Reply, error) {
	out, err := s.runUntilAnswered(ctx, command, args)
	if err != nil {
		return Reply{}, err
	}
	r := Reply{Text: out.stdout.Text.Bytes()}
	if err := json.Unmarshal(r.Text, &r); err != nil || r.OK == nil || *r.OK != (out.exit == 0) {
		return r, &RunError{Why: "to " + Verb(command) + " it gave no answer that can be read", Unreadable: true,
			Err: errors.New(cmp.Or(out.errorLine(), fmt.Sprintf("exit status %d", out.exit)))}
	}
	return r, nil
}

// BoundedBuffer keeps the beginning of what is written to it.
type BoundedBuffer struct {
	Text bytes.Buffer
	Left int // how many more bytes it keeps
}

// Write never fails, so that a program which prints too much is not blocked.
func (b *BoundedBuffer) Write(p []byte) (int, error) {
	n := min(len(p), b.Left)
	b.Left -= n
	b.Text.Write(p[:n])
	return len(p), nil
}
