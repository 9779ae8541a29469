package canonical

import (
	"errors"
	"fmt"
)

// MaxDepth is the deepest nesting of arrays and objects accepted. LoopX itself
// fails to read its own documents back somewhere beyond 1,600 levels.
const MaxDepth = 1500

// ErrNumberRange reports a number that overflows an IEEE double, such as 1e400. JSON.parse reads it as infinity,
// which LoopX refuses. The error is wrapped with the offset of the first such number.
var ErrNumberRange = errors.New("JSON numbers must be finite")

// ErrNotCanonical reports valid JSON that is not in LoopX's canonical form. The error is wrapped with the byte
// offset up to which the text is canonical.
var ErrNotCanonical = errors.New("JSON is not in canonical form")

// SyntaxError is text that JSON.parse refuses.
type SyntaxError struct {
	Offset int    // in bytes, from 0
	Reason string // a short explanation for people
}

// Error says what is wrong and where.
func (e *SyntaxError) Error() string {
	return fmt.Sprintf("JSON is invalid at byte %d: %s", e.Offset, e.Reason)
}

// DepthError is nesting beyond MaxDepth.
type DepthError struct {
	Offset int // byte offset, from 0, of the bracket that exceeds the limit
}

// Error names the limit and the offset.
func (e *DepthError) Error() string {
	return fmt.Sprintf("JSON is nested deeper than %d levels at byte %d", MaxDepth, e.Offset)
}

// DeltaError is a delta that breaks the rules of authority_state_delta_v0, or
// that does not fit the state it is replayed on.
type DeltaError struct {
	Operation int    // index in the list of operations, -1 for the delta as a whole
	Reason    string // LoopX's error message, if it is known
}

// Error returns Reason, which includes the operation's index if LoopX's message does.
func (e *DeltaError) Error() string { return e.Reason }
