package coordination

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

type object = canonical.Map

// setText sets a string, or removes the key when the string is empty.
func setText(o object, key, value string) {
	if value == "" {
		delete(o, key)
		return
	}
	o.SetText(key, value)
}

func jsonString(s string) []byte { return canonical.AppendString(nil, s) }

func jsonInteger(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

func jsonBool(b bool) []byte { return strconv.AppendBool(nil, b) }

// Instant is a time as written in a record: RFC 3339 in UTC. It stays a string, so that records that a
// command does not change keep their bytes.
type Instant string

// timeLayout is how times are written: whole seconds, as LoopX writes them.
const timeLayout = "2006-01-02T15:04:05Z"

// InstantOf formats a time, truncated to whole seconds.
func InstantOf(at time.Time) Instant { return Instant(at.UTC().Format(timeLayout)) }

// Time parses the instant. ok is false if it is malformed, has no zone, or is not in UTC.
func (i Instant) Time() (at time.Time, ok bool) {
	at, err := time.Parse(time.RFC3339Nano, string(i))
	_, offset := at.Zone()
	return at, err == nil && offset == 0
}

// digestText is "sha256:" and the hexadecimal SHA-256 of canonical text.
func digestText(text []byte) string { return digestPrefix + authority.DigestOf(text).String() }

const digestPrefix = "sha256:"

// isDigest reports whether s is "sha256:" and 64 lower-case hexadecimal digits.
func isDigest(s string) bool {
	rest, found := strings.CutPrefix(s, digestPrefix)
	if !found {
		return false
	}
	_, err := authority.ParseDigest(rest)
	return err == nil
}

// pattern is a regular expression that is compiled on first use. Compiling all of them at startup would
// take longer than the rest of a short command.
type pattern func() *regexp.Regexp

func lazyRegexp(text string) pattern {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

// MatchString reports whether s matches the pattern.
func (p pattern) MatchString(s string) bool { return p().MatchString(s) }

// The syntax of ids and names. Each is strict enough to keep paths, credentials and sentences out of
// receipts, which are never redacted.
var (
	operationPattern  = lazyRegexp(`^[A-Za-z0-9][A-Za-z0-9_.:@-]{0,159}$`)
	agentPattern      = lazyRegexp(`^[a-z][a-z0-9_.:@-]{0,79}$`) // as LoopX's claimed_by
	devicePattern     = lazyRegexp(`^[A-Za-z0-9][A-Za-z0-9_.:-]{0,79}$`)
	todoPattern       = lazyRegexp(`^[A-Za-z0-9][A-Za-z0-9_.:-]{0,95}$`)
	leasePattern      = lazyRegexp(`^[A-Za-z0-9_.:@-][A-Za-z0-9_.:@/-]{0,159}$`) // LoopX's lease keys, but no absolute path
	repositoryPattern = lazyRegexp(`^[A-Za-z][A-Za-z0-9_.-]*:?[A-Za-z0-9._:/-]{0,199}$`)
	codePattern       = lazyRegexp(`^[A-Za-z0-9][A-Za-z0-9._:/-]{0,199}$`)
	codeWordPattern   = lazyRegexp(`^[a-z][a-z0-9_.-]{0,79}$`)
	artifactPattern   = lazyRegexp(`^artifact://(public|private)/[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$`)
	drivePattern      = lazyRegexp(`^[A-Za-z]:[/\\]`)
)
