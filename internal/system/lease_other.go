//go:build !linux

package system

// Lease is always nil: only Linux has file leases.
type Lease struct{}

// TakeLease returns nil.
func TakeLease(uintptr) *Lease { return nil }

// Leased is false.
func Leased(error) bool { return false }

// Holds is false.
func (*Lease) Holds(string, []byte) bool { return false }

// Release does nothing.
func (*Lease) Release([]byte) {}
