//go:build !faultinject

package faultio

import "time"

// Enabled reports whether this build obeys LM_FAULT. A release build never does.
const Enabled = false

// Substitute returns its argument. With the build tag faultinject, a test can replace that with a defective one.
func Substitute[T any](sound T) T { return sound }

func performEffect(_ op, _ string, effect func() error) error { return effect() }

func performWrite(_ string, data []byte, write func([]byte) (int, error)) (int, error) {
	return write(data)
}

func extraFlushDelay() time.Duration { return 0 }

func hasInterposer() bool { return false }

func fakeFSType() (uint64, bool) { return 0, false }
