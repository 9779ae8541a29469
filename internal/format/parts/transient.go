package parts

import (
	"bytes"
	"regexp"
)

// MaxLock is an upper bound on the size of LoopX's lock files.
const MaxLock = 4096

var (
	// temporaryName matches LoopX's marker locks with their notices (effect_runtime_io.ts), and the temporary files
	// of atomic writes by LoopX and by this program.
	temporaryName = regexp.MustCompile(`\.ts-effect\.lock(\.(claim|released|abandoned)\.[0-9a-f-]+)?$|` +
		`(\.tmp-\d+-[0-9a-f-]{36}|\.\d+\.[0-9a-f-]{32,36}\.tmp)$`)
	lockName = regexp.MustCompile(`\.lock(\.holder(\.json)?)?$`)
)

// Transient reports whether a file is one of LoopX's locks or temporary files, which belong to no part.
// A user's poetry.lock is named like a lock, so the content decides: content is called only for such
// a name, and returns the file, or at least its first MaxLock bytes.
func Transient(name string, content func() []byte) bool {
	if !lockName.MatchString(name) || temporaryName.MatchString(name) {
		return temporaryName.MatchString(name)
	}
	text := bytes.Trim(content(), "\x00\r\n ")
	return len(text) == 0 || text[0] == '{' && bytes.Contains(text, []byte(`"file_lock_holder_v0"`))
}
