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
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

const (
	answerLimit = 256 << 20
	stderrLimit = 64 << 10
	// idleMillis ends LoopX's background process if this one is killed before Close.
	// A much shorter time lets it end in the middle of a command on a busy host.
	idleMillis = "60000"
)

// Session runs commands of one LoopX. LoopX keeps one background process per
// temporary folder, so a folder of the session's own keeps it apart from the
// agents' process and lets Close end it.
type Session struct {
	// Dir is a private folder that Close removes.
	Dir string
	// Env is the environment of the commands.
	Env []string

	path    string
	timeout time.Duration
	as      *system.Account
}

// RunError says that LoopX gave no answer.
type RunError struct {
	Why string
	Err error
}

// Error returns Why without the cause.
func (e *RunError) Error() string { return e.Why }

// Unwrap returns the cause.
func (e *RunError) Unwrap() error { return e.Err }

// Owner is the account that LoopX has to run as so that it leaves no file of
// root in a folder. It is nil where the current one will do.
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

// NewSession prepares to run a program, as another account unless that is nil.
func NewSession(program string, timeout time.Duration, as *system.Account) (*Session, error) {
	dir, err := os.MkdirTemp("", "loopx-migrate-loopx-")
	if err != nil {
		return nil, err
	}
	s := &Session{Dir: dir, path: program, timeout: cmp.Or(timeout, DefaultTimeout), as: as}
	if s.Dir, err = filepath.Abs(dir); err != nil {
		return nil, errors.Join(err, system.RemoveAll(dir))
	}
	// HOME stays: pip --user, pyenv and nvm find their files through it.
	s.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "PG") || strings.HasPrefix(v, "LOOPX_MIGRATE_") })
	if as != nil {
		home := s.Dir
		if u, err := user.LookupId(strconv.Itoa(as.UID)); err == nil {
			home = u.HomeDir
		}
		s.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home} // the rest may hold root's secrets
		if err := os.Lchown(s.Dir, as.UID, as.GID); err != nil {
			return nil, errors.Join(err, system.RemoveAll(dir))
		}
	}
	s.Env = append(s.Env, s.settings()...)
	return s, nil
}

func (s *Session) settings() []string {
	return []string{"TMPDIR=" + s.Dir, "TEMP=" + s.Dir, "TMP=" + s.Dir, "PYTHONUTF8=1", "PYTHONDONTWRITEBYTECODE=1",
		"LOOPX_USAGE_PING=0", "LOOPX_EFFECT_RUNTIME_IDLE_MS=" + idleMillis}
}

// Isolate leaves the commands only a PATH and a private home, so that a LoopX
// which writes to a copy finds nothing that leads to the user's Goals.
func (s *Session) Isolate(path string) {
	s.Env = append(s.settings(), "PATH="+path, "HOME="+s.Dir, "USERPROFILE="+s.Dir, "LANG=C.UTF-8")
	if home := os.Getenv("HOME"); home != "" {
		s.Env = append(s.Env, "PYTHONUSERBASE="+filepath.Join(home, ".local"))
	}
	for _, name := range []string{"PYTHONUSERBASE", "PYTHONPATH", "NODE_COMPILE_CACHE", "SYSTEMROOT", "APPDATA", "PATHEXT"} {
		if value := os.Getenv(name); value != "" {
			s.Env = append(s.Env, name+"="+value)
		}
	}
}

// Close ends LoopX's background process and removes the session's folder.
func (s *Session) Close() error {
	return errors.Join(stopRuntimes(s.Dir), system.RemoveAll(s.Dir))
}

type output struct {
	stdout, stderr bounded
	exit           int
}

func (s *Session) run(ctx context.Context, args ...string) (*output, error) {
	limited, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	out := &output{stdout: bounded{left: answerLimit}, stderr: bounded{left: stderrLimit}}
	cmd := exec.CommandContext(limited, s.path, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.Dir, s.Env, &out.stdout, &out.stderr
	cmd.WaitDelay = time.Second // a background process may keep the output open
	system.Group(cmd)
	if s.as != nil {
		system.As(cmd, *s.as)
	}
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case limited.Err() != nil:
		return nil, &RunError{Why: "it did not answer within " + s.timeout.String()}
	case cmd.ProcessState == nil:
		return nil, &RunError{Why: "it cannot be started", Err: err}
	}
	out.exit = cmd.ProcessState.ExitCode()
	return out, nil
}

// Version asks the program for its release.
func (s *Session) Version(ctx context.Context) (Release, error) {
	out, err := s.run(ctx, "--version")
	if err != nil {
		return "", err
	}
	found := regexp.MustCompile(`^loopx(?:-core)? (\d[0-9A-Za-z.+-]{0,40})\s*$`).FindSubmatch(out.stdout.text.Bytes())
	if out.exit != 0 || found == nil {
		return "", &RunError{Why: "it is not LoopX: --version does not print its name"}
	}
	return Release(found[1]), nil
}

// Goal is where LoopX finds a Goal.
type Goal struct {
	Registry string
	Place    authority.Place
}

// Reply is the part of LoopX's answer that is compared.
type Reply struct {
	OK         *bool             `json:"ok"`
	TodoID     string            `json:"todo_id"`
	ErrorCode  string            `json:"error_code"`
	ReasonCode string            `json:"reason_code"`
	Message    any               `json:"error"` // may hold paths
	Todos      []json.RawMessage `json:"todos"`
	Read       struct {
		Cursor   string             `json:"cursor"`
		Revision authority.Revision `json:"provider_revision"`
		Model    struct {
			Digest string `json:"records_sha256"`
		} `json:"todo_read_model"`
	} `json:"authority_read"`
}

// Code is why LoopX refused, or "" if it did not.
func (r Reply) Code() string {
	if *r.OK {
		return ""
	}
	return cmp.Or(r.ErrorCode, r.ReasonCode, "refused")
}

// Run runs a command on a Goal: group, verb and flags. A refusal is a Reply.
func (s *Session) Run(ctx context.Context, g Goal, command ...string) (Reply, error) {
	registry, err := filepath.Abs(g.Registry)
	if err != nil {
		return Reply{}, err
	}
	out, err := s.run(ctx, slices.Concat([]string{"--registry", registry, "--runtime-root", g.Place.Root(), "--format", "json"},
		command, []string{"--goal-id=" + g.Place.GoalID()})...)
	if err != nil {
		return Reply{}, err
	}
	var r Reply
	if err := json.Unmarshal(out.stdout.text.Bytes(), &r); err != nil || r.OK == nil || *r.OK != (out.exit == 0) {
		lines := strings.Split(strings.TrimSpace(out.stderr.text.String()), "\n")
		return r, &RunError{Why: "to " + strings.Join(command[:2], " ") + " it gave no answer that can be read",
			Err: errors.New(cmp.Or(lines[len(lines)-1], fmt.Sprintf("exit status %d", out.exit)))}
	}
	return r, nil
}

// bounded keeps the beginning of what is written to it.
type bounded struct {
	text bytes.Buffer
	left int
}

// Write never fails, so that a program which prints too much is not blocked.
func (b *bounded) Write(p []byte) (int, error) {
	n := min(len(p), b.left)
	b.left -= n
	b.text.Write(p[:n])
	return len(p), nil
}

// glob matches a pattern below a folder whose own name may hold pattern characters.
func glob(dir, pattern string) []string {
	paths, _ := fs.Glob(os.DirFS(dir), pattern) // it fails only for a malformed pattern
	for i, path := range paths {
		paths[i] = filepath.Join(dir, filepath.FromSlash(path))
	}
	return paths
}
