// Package coordination implements the commands with which agents share a Goal: LoopX's claim, renew, release, reclaim
// and complete, and those that a test workload needs.
//
// An [Authority] reads the head from any authority.Store, and commits state and receipt in one step. The decision is a
// pure function from a head, a command and a time to the next head or a refusal. The execution loads, replays, commits
// and reads back. The store's answers never replace a decision.
//
// A head has one of two shapes (docs/coordination.md). A coordination head, loopx_coordination_head_v1,
// holds its own counters and receipts, and names the store that may act on it. A projection head, which
// real stores have, holds Todo records and leases. Its authority revision is the cursor, a Todo's
// revision is the number of transactions that changed it since it was created, and its receipts are in
// the transactions.
//
// Three counters are unrelated, even when their values are equal. The provider revision belongs to a
// store, the authority revision counts a Goal's commits, and the lease epoch counts the leases of one
// Todo.
package coordination
