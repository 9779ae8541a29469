// Package cutover moves the authority of a Goal from one store to another, and back again. Read this
// page first, then position/position.go (where a Goal can stand), line.go (the steps) and walk.go (how
// they are walked).
//
// # Words
//
// The source is the store that a migration begins with, the target the one it goes to. Package position
// calls them A and B. They keep these names on the way back.
//
// A leg is the line walked one way: forward from source to target, or back from target to source. It
// leaves the old store and goes to the new one. The steps are the same, whichever way.
//
// A step is one row of [Line]. What it does to a store or the selector is durable when the next one
// begins. A cutover or a rollback may save the bound end later, with the verdict.
//
// A position is all that decides what can be done next: the record, the selector, both stores. A way is
// a command that leads on from there.
//
// # The line
//
//	      step                           who takes writes then   a command ends here
//	 1    recorded                       the old store
//	 2    selector frozen                nobody [1]
//	 3    own fence engaged              nobody
//	 4    end bound                      nobody                  freeze
//	 5    loaded                         nobody                  import
//	 6    proved                         nobody                  compare
//	 7    new store entered              nobody
//	 8    old store left                 nobody
//	 9    selector names the new store   the new store [2]
//	10    new store opened               the new store
//	11    settled                        the new store           promote, cutover, rollback
//
//	[1] A LoopX that only looks at the writer fence of the legacy files writes to them until step 3.
//	[2] One that was fenced, or was built in a server, takes writes from step 10 on.
//
// Before step 1 a cutover or a rollback loads and compares what it can while the old store is live, so
// that only the rest is left behind the fence.
//
// # After a kill
//
// The record says which command is begun before that changes anything else (its intent). Nothing goes on
// by itself: the Goal stays as the table says, until an operator gives one of two commands.
//
// Resume, or the same command line again, walks the line to the end of the command that died. It begins
// after the last place that the record knows, and each step sees for itself what it had done.
//
// Abort undoes the leg: the old store returns to its place and is proved, the new one goes out of
// it, the selector is what it was, and then the old store's own fence goes. It has every commit it had.
// Once step 9 is done the new store leads, and abort refuses: only resume is left.
//
// An abort that is killed is finished by resume. So it is with a command that died while it took itself
// back, which [Flow.Run] lets freeze, cutover and rollback do when they fail and live: nobody waits
// behind a fence for an operator. Import, compare and promote stay where they are.
//
// An undo must work while the fault that caused it lasts. It therefore opens the old store even if the
// new one cannot be set aside or the manifest cannot be saved, and leaves those to resume (brokendisk.go).
//
// If the new store turns out to be wrong in step 11, the selector is frozen again, and abort gives the
// Goal back to the old one.
//
// # The protocol
//
// Every command goes through the same beats (run.go): the outcome of the same operation is returned if
// there is one; the plan is made again and must have the digest that was previewed; the intent is
// recorded; the steps are walked; what they left is read back; the outcome is stored.
//
// At every instant at most one store accepts writes. The selector is the only thing that moves that
// right, and it passes through "frozen" on its way.
package cutover
