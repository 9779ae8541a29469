package loopx

import "time"

// HistorySize is a history's number of commits times the size of its newest state, in bytes. Stores keep deltas, but
// LoopX hashes the whole state of every commit, so its work follows this figure and not the size on disk.
type HistorySize uint64

// longHistory takes LoopX about 7 s to verify on a slow processor. It gives most requests 10 or 15 s.
const longHistory HistorySize = 256 << 20

// SizeOfHistory returns the size of a history whose newest state has headBytes.
func SizeOfHistory(commits uint64, headBytes int) HistorySize {
	return HistorySize(commits) * HistorySize(headBytes)
}

// IsLong reports whether LoopX may run out of time on a journal of this size. Each new background process verifies
// the whole journal before its first answer, and again after another process has written to it.
func (h HistorySize) IsLong() bool { return h >= longHistory }

// ForHistory returns an installation whose default timeout lets LoopX verify a history on a slow and busy machine.
// A timeout that the user has set stays.
func (i *Installation) ForHistory(size HistorySize) *Installation {
	if i.Timeout != 0 {
		return i
	}
	extended := i.clone()
	extended.Timeout = DefaultTimeout + time.Duration(size/longHistory)*time.Minute
	return extended
}
