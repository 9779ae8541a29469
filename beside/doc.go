// Package beside holds the commands that are not steps of a migration: adopt, prune and waiting
// for leases. They follow the protocol of package cutover.
package beside
