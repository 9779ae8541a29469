// Package beside implements the commands that are not steps of a migration: adopt, prune and the
// wait for leases to end. Adopt and prune are previewed and executed through [cutover.Flow.Once].
//
// The functions that only call a method of [cutover.Flow] are kept for compatibility.
package beside
