package lockfile

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode"
	"unicode/utf16"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

const (
	maxOwnerBytes  = 64 << 10 // larger than any owner record, whose token has at most 256 units
	maxTokenUnits  = 256      // UTF-16 code units, as JavaScript counts
	maxSafeInteger = 1<<53 - 1
	// unreadableAge is how old a lock without a readable owner must be to count as abandoned. A newer one may have
	// been created but not yet written.
	unreadableAge = 10 * time.Second
	// unreadableToken replaces the token of a lock that has none.
	unreadableToken = "__invalid_lock_reclaim__"
	// tokenPrefix begins this program's tokens, loopx-migrate:PID:UUID. A file with such a token is pinned for as
	// long as its owner lives.
	tokenPrefix = "loopx-migrate:"
)

// owner is the content of a marker: {"pid":<int>,"token":"<text>"}, no newline.
type owner struct {
	PID   int64  `json:"pid,omitempty"`
	Token string `json:"token"`
}

// parseOwner parses a marker as LoopX does: other keys are ignored, and pid is any JSON number that is a safe
// integer. It matches the keys itself, since encoding/json would also accept "PID" for "pid".
func parseOwner(text []byte) (owner, bool) {
	var object map[string]json.RawMessage
	if json.Unmarshal(text, &object) != nil || object == nil {
		return owner{}, false
	}
	var token *string
	if json.Unmarshal(object["token"], &token) != nil || token == nil {
		return owner{}, false
	}
	if len(utf16.Encode([]rune(*token))) > maxTokenUnits || strings.TrimFunc(*token, isJavaScriptSpace) == "" {
		return owner{}, false
	}
	// A missing key, null and a value of another type all fail to parse here.
	pid, err := strconv.ParseFloat(string(object["pid"]), 64)
	if err != nil || pid != math.Trunc(pid) || math.Abs(pid) > maxSafeInteger {
		return owner{Token: *token}, false
	}
	return owner{int64(pid), *token}, true
}

// isJavaScriptSpace reports whether JavaScript treats r as white space, which includes U+FEFF but not U+0085.
func isJavaScriptSpace(r rune) bool { return r == '\uFEFF' || unicode.IsSpace(r) && r != '\u0085' }

// pidFromToken returns the process id in a token, and whether this program wrote the file. When LoopX claims a
// stale marker of this program, its claim repeats the token but has LoopX's own process id.
func (o owner) pidFromToken() (pid int, ours bool) {
	rest, ours := strings.CutPrefix(o.Token, tokenPrefix)
	number, _, _ := strings.Cut(rest, ":")
	pid, err := strconv.Atoi(number)
	return pid, ours && err == nil && (o.PID == 0 || o.PID == int64(pid))
}

// markerSnapshot is the state of a lock file at one moment. The file stays open, so that its inode cannot be
// reused by another file that would then compare equal.
type markerSnapshot struct {
	path       string
	file       *os.File
	info       fs.FileInfo
	owner      owner
	ownerValid bool
}

// openMarker opens and reads the lock file at path. It returns fs.ErrNotExist if there is none.
func openMarker(path string) (*markerSnapshot, error) {
	// Without O_NONBLOCK, opening a named pipe at this path would block forever.
	file, err := system.OpenFile(path, os.O_RDONLY|system.NoFollow|system.NonBlock, 0)
	if errors.Is(err, syscall.ELOOP) {
		return nil, ErrUnsafe
	}
	if err != nil {
		return nil, err
	}
	s := &markerSnapshot{path: path, file: file}
	if err := s.read(); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return s, nil
}

func (s *markerSnapshot) read() error {
	var err error
	if s.info, err = s.file.Stat(); err != nil {
		return err
	}
	if !s.info.Mode().IsRegular() {
		return ErrUnsafe
	}
	text, err := io.ReadAll(io.LimitReader(s.file, maxOwnerBytes+1))
	if err != nil {
		return err
	}
	if len(text) <= maxOwnerBytes {
		s.owner, s.ownerValid = parseOwner(text)
	}
	return nil
}

func (s *markerSnapshot) close() error { return s.file.Close() }

// checkUnchanged fails with errReplaced unless path is still the same file with the same owner.
func (s *markerSnapshot) checkUnchanged() error {
	now, err := openMarker(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return errReplaced
	}
	if err != nil {
		return err
	}
	if !os.SameFile(s.info, now.info) || s.ownerValid != now.ownerValid || s.owner != now.owner {
		err = errReplaced
	}
	return errors.Join(err, now.close())
}

func (s *markerSnapshot) claimToken() string {
	if s.ownerValid {
		return s.owner.Token
	}
	return unreadableToken
}

func (s *markerSnapshot) abandonmentNoticePath() string {
	return s.path + ".abandoned." + hashToken(s.owner.Token)
}

func claimPath(lockPath, token string) string {
	return fmt.Sprintf("%s.claim.%s", lockPath, hashToken(token))
}

func hashToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// errorIfLockTaken converts the result of a non-blocking lock call into an error: errTaken if the lock was not free.
func errorIfLockTaken(free bool, err error) error {
	if err == nil && !free {
		return errTaken
	}
	return err
}
