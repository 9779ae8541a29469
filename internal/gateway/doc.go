// Package gateway lets LoopX work on Goals in PostgreSQL.
//
// LoopX opens such a Goal only through a store factory that its caller supplies, and its command
// line supplies none. The hook (hook.cjs), preloaded into LoopX's background Node.js process,
// supplies one that forwards the five store methods to a Unix socket. The gateway behind that
// socket holds the database credential and stores what it is given. LoopX still decides
// everything about Todos and leases.
//
// A connection carries one call, as three lines of JSON:
//
//	gateway: {"status":"ready"}
//	hook:    {"protocol":1,"method":"load","runtime_root":…,"goal_id":…,"tenant_id":…,"store_identity":…}
//	gateway: {"status":"loaded","head":{…},"provider_revision":…,"cursor":"7"}
//
// The hook sends nothing before the greeting. A commit that was not greeted is therefore known
// not to be written and may go to another gateway; one that was sent is never sent again.
package gateway
