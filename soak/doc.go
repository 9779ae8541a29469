// Package soak runs an endurance test: simulated agents work on a synthetic Goal for ten days or more, and the
// store is checked every day for lost commits.
//
// A [Runner] starts a worker process, in which the agents work on the Goal, and performs the events of the
// schedule (schedule.go): it kills the worker, simulates a full disk, restores a backup and so on. After each
// event it verifies the whole history. Every operation that was ever acknowledged must be there exactly once, with
// its receipt.
//
// One folder holds the plan, a local store, and the ledger, which is an append-only file of JSON lines. The soak's
// progress and its report are computed from the ledger (ledger_summary.go). A soak can therefore continue after a kill or
// a reboot, and anyone can check its results.
package soak
