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
	maxOwnerBytes  = 64 << 10 // beyond any owner record: the token has at most 256 units
	maxTokenUnits  = 256      // UTF-16, as JavaScript counts
	maxSafeInteger = 1<<53 - 1
	// unreadableAge is how old a lock without a readable owner must be before it
	// counts as abandoned: a young one may be between its creation and its write.
	unreadableAge = 10 * time.Second
	// unreadableToken stands in for the token of a lock that has none.
	unreadableToken = "__invalid_lock_reclaim__"
	// tokenPrefix begins our tokens, loopx-migrate:PID:UUID. It promises that a live owner pins the file.
	tokenPrefix = "loopx-migrate:"
)

// owner is the content of a marker: {"pid":<int>,"token":"<text>"}, no newline.
type owner struct {
	PID   int64  `json:"pid,omitempty"`
	Token string `json:"token"`
}

// parseOwner accepts what LoopX accepts: other keys are ignored, pid is any
// spelling of a safe integer. It decodes by hand since encoding/json would also
// take "PID" for "pid".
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

// isJavaScriptSpace is JavaScript's idea of white space: with U+FEFF and without U+0085.
func isJavaScriptSpace(r rune) bool { return r == '\uFEFF' || unicode.IsSpace(r) && r != '\u0085' }

// pidFromToken returns the process id in a file that this program wrote. LoopX's claim on a dead marker of
// ours repeats our token, but beside its own process id.
func (o owner) pidFromToken() (pid int, ours bool) {
	rest, ours := strings.CutPrefix(o.Token, tokenPrefix)
	number, _, _ := strings.Cut(rest, ":")
	pid, err := strconv.Atoi(number)
	return pid, ours && err == nil && (o.PID == 0 || o.PID == int64(pid))
}

// markerSnapshot is a lock file as it stood at one moment. The file stays open, so that
// its inode cannot be given to another one that would then look the same.
type markerSnapshot struct {
	path       string
	file       *os.File
	info       fs.FileInfo
	owner      owner
	ownerValid bool
}

// openMarker looks at the lock file at path. fs.ErrNotExist when there is none.
func openMarker(path string) (*markerSnapshot, error) {
	// Without O_NONBLOCK a named pipe in the lock's place would hold us for ever.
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

// checkUnchanged fails with errNotOurs unless path still is this very file with this owner.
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

func claimPath(lockPath, token string) string {
	sum := sha256.Sum256([]byte(token))
	return fmt.Sprintf("%s.claim.%s", lockPath, hex.EncodeToString(sum[:]))
}

// errIfTaken turns a refused lock into errTaken.
func errIfTaken(free bool, err error) error {
	if err == nil && !free {
		return errTaken
	}
	return err
}
