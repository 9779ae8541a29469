// Package canary tests a promoted, disposable Goal by running two agents on it.
//
// The agents, each in its own process, claim Todos, perform effects (simulated steps of work), renew their
// leases and complete the Todos. One agent lets its first lease expire, and the other takes over that Todo.
// Every effect is written to a ledger file outside the store, with the lease that its agent held.
//
// [Judge] then compares the ledger with the store's history. Every effect must have had a valid lease, and
// none may follow an effect of a later lease epoch. No effect may be repeated or missing, and every
// acknowledged operation must have exactly one receipt.
package canary
