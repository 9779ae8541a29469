// Package adopt implements adopt and prune, through [cutover.Flow.Once], and the wait for leases to end. It is not
// part of the API. Functions that only call a method of [cutover.Flow] are kept for compatibility.
package adopt
