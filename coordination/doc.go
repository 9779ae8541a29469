// Package coordination implements the commands with which agents share a Goal: LoopX's claim, renew,
// release, reclaim and complete, and the further commands that a test workload needs.
//
// The package stores nothing itself. An [Authority] reads the head from any authority.Store, decides from
// that head and the clock it was given, and commits state and receipt in one step. Three layers are kept
// apart. The decision is a pure function from a head, a command and a time to the next head or a refusal.
// The execution loads, replays, commits and reads back. The store's answers are only observations, and
// never replace a decision.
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
