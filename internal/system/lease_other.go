//go:build !linux

package system

// Lease is always nil: only Linux has file leases.
type Lease struct{}

// TakeLease returns nil: only Linux has file leases.
func TakeLease(uintptr) *Lease { return nil }

// Leased returns false: only Linux has file leases.
func Leased(error) bool { return false }

// Holds returns false: only Linux has file leases.
func (*Lease) Holds(string, []byte) bool { return false }

// Release does nothing.
func (*Lease) Release([]byte) {}
