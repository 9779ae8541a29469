// Package side is what each kind of store does in the steps of a migration: how it is closed,
// loaded, brought into LoopX's place, taken out of it, and opened. A [Store] is the source or the
// target; package cutover runs the steps and knows no kinds. A [Goal] is where everything of one
// Goal lies, and how its stores are read and verified.
//
// The files, by job:
//
//	naming and opening stores    goal.go, ref.go, store.go, stand.go, location.go
//	the steps, by kind of store  file.go (what the next two share), journal.go, sqlite.go, server.go
//	Markdown and lease files     files.go, filesback.go, firstrules.go, newerfiles.go, statefile.go
//	verification                 proof.go, arms.go, live.go, followed.go, recall.go, anchor.go, record.go
//	holds before a move          room.go, inuse.go, consumers.go, stray.go, displaced.go
//	rollback                     wayback.go, export.go, trip.go
//	after a crash or a restore   harden.go, bindagain.go, seen.go, lost.go, epochs.go
//	ownership and permission     lead.go, grants.go, trail.go
package side
