// Package soak has simulated agents work on a synthetic Goal for ten days or more, and checks daily for lost commits.
//
// A [Runner] starts the agents in a worker process and performs the events of schedule.go, such as a kill, a full disk
// or a restore. After each, the history must have every acknowledged operation exactly once, with its receipt.
//
// One folder holds the plan, a local store, and the ledger, which is an append-only file of JSON lines. The soak's
// progress and its report are computed from the ledger (ledger_summary.go). A soak can therefore continue after a kill or
// a reboot, and anyone can check its results.
package soak
