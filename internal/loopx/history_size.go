package loopx

import (
	"cmp"
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/testlimit"
)

// HistorySize is a history's number of commits times the size of its newest state, in bytes. Stores keep deltas, but
// LoopX hashes the whole state of every commit, so its work follows this figure and not the size on disk.
type HistorySize uint64

// longHistory takes LoopX about 7 s to verify on a slow processor. It gives most requests 10 or 15 s.
const longHistory HistorySize = 256 << 20

// SizeOfHistory returns the size of a history whose newest state has headBytes.
func SizeOfHistory(commits uint64, headBytes int) HistorySize {
	return HistorySize(commits) * HistorySize(headBytes)
}

// IsLongJournal reports whether a store is a journal on which LoopX may run out of time. Each new background process
// verifies the whole journal before its first answer, and again after another process has written to it.
func IsLongJournal(kind authority.Kind, size HistorySize) bool {
	return kind == authority.KindFile && size >= longHistory
}

// largeStateFile takes a LoopX command about 6 s to parse or to render on a slow processor.
const largeStateFile = 2 << 20

func (i *Installation) timeout() time.Duration {
	return cmp.Or(i.Timeout, testlimit.Extend(DefaultTimeout))
}

// ForGoal returns an installation whose default timeout suits a Goal's state file, and a history that LoopX has to
// verify, on a slow and busy machine. A timeout that the user has set stays.
func (i *Installation) ForGoal(stateFile string, size HistorySize) *Installation {
	if i.Timeout != 0 {
		return i
	}
	extended := i.clone()
	extended.Timeout = i.timeout() + time.Duration(size/longHistory)*time.Minute
	if info, err := os.Stat(stateFile); err == nil {
		extended.Timeout += time.Duration(info.Size()/largeStateFile) * time.Minute
	}
	return extended
}
