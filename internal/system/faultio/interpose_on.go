//go:build faultinject

package faultio

import "sync/atomic"

// Effect is one change to durable state that is about to happen.
type Effect struct {
	Kind  string       // as named in LM_FAULT_OP
	Label string       // a path, "FROM -> TO", or the name of a COMMIT
	Do    func() error // performs the effect
	Half  func() error // writes the first half of the bytes; nil unless the effect is a write
}

var interposed atomic.Pointer[func(Effect) error]

// Interpose passes each effect of this process to decide, instead of injecting the faults of the environment
// variables. The error of decide becomes the result of the effect. It is for tests that run the program in their
// own process. Interpose(nil) turns it off.
func Interpose(decide func(Effect) error) {
	if decide == nil {
		interposed.Store(nil)
		return
	}
	interposed.Store(&decide)
}

// Replace, if a test sets it before the program runs, supplies the results of [Substitute].
var Replace func(sound any) any

// Substitute returns its argument, or the defective one that [Replace] makes of it.
func Substitute[T any](sound T) T {
	if Replace == nil {
		return sound
	}
	return Replace(sound).(T)
}
