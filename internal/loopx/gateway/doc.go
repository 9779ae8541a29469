// Package gateway gives LoopX access to shared Goals: those in PostgreSQL, and those that a service on another host
// serves. LoopX still makes all decisions about Todos and leases.
//
// LoopX opens a Goal whose selector names PostgreSQL only through a store factory that its caller
// supplies, and its command line supplies none. The hook (hook.cjs), preloaded into LoopX's
// background Node.js process, supplies one that forwards the five store methods to a local socket.
// The gateway behind that socket (server.go) holds the credential. It calls the database
// (store.go), or relays the call to a service (link.go).
//
// A local connection carries one call, as three lines of JSON:
//
//	gateway: {"status":"ready"}
//	hook:    {"protocol":1,"method":"load","runtime_root":…,"goal_id":…,"tenant_id":…,"store_identity":…}
//	gateway: {"status":"loaded","head":{…},"provider_revision":…,"cursor":"7"}
//
// The hook sends nothing before the greeting. A commit that got no greeting was therefore not written, and may go to
// another gateway. A commit whose answer was lost is never sent again.
//
// The service (https.go) takes the same requests over TLS from hosts that have a token (hosts.go), and serves
// whichever store its runtime root selects (served_goal.go).
package gateway
