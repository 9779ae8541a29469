// Package qualify measures, on synthetic Goals, whether a store meets its performance limits (budgets). A result
// applies to one [Profile]: a kind and version of store, a file system and a machine.
//
// [Run] measures the parts of the qualification in order and saves the [Ledger] after each, so that an interrupted
// run continues with the next part. [Ledger.Judge] compares the measurements with the budgets, and marks each
// budget as passed, failed or missing. [Ledger.LikelyCause] infers from the latencies why a budget failed.
package qualify
