// Package authority defines the interfaces, types and errors that all stores share.
//
// A Goal's coordination state is a history of transactions (commits). Each transaction has a cursor (1, 2, 3, ...
// without gaps), the operation id that its caller chose, its events and receipts, and a projection: the Goal's
// whole state after it. The newest projection is the head. A store keeps one history per Goal. It has a unique
// identity, so that a copy or a restore is never mistaken for the original, and it issues opaque provider
// revisions for compare-and-set.
//
// The code above the stores (plans, fences, parity, cutover) uses only these types. JSON values are passed as
// [Canonical] text, which is LoopX's canonical form byte for byte, so equal values have equal bytes. Package
// internal/canonical implements that form.
//
// The result classes and reason codes are LoopX's own; see [Error].
package authority
