// Package cutover plans and runs a Goal's move to another store, and its rollback. Read
// docs/concepts.md first, then step_table.go (the steps), sequencer.go (how they run), undo.go and run_command.go.
//
// # Terms
//
// The authority is the store that takes a Goal's writes, and the selector is LoopX's file that names
// it. A frozen selector names no store. A fence makes a store itself refuse writes. A hold is not a
// lock, but a named condition that blocks a command; the operator can accept some holds. The writer
// fence is a separate file, by which LoopX refuses writes to the Markdown files.
//
// The source is the store that a migration leaves, and the target is the store that it enters. They
// keep these names during a rollback. Package states calls them A and B. The candidate is the target
// while it is being built.
//
// A position is the state of a Goal, not a place in a log; each is a row of the table in docs/states.md.
// The phase is the progress that the manifest records, and the stage is the progress that is derived
// from the manifest, the selector and the stores together.
//
// The steps run in one of two directions: from source to target, or from target to source in a
// rollback. In either direction, the old store is the one that takes writes at the start, and the
// new store is the one that takes them at the end.
//
// A run is one process's execution of a command. A command that was killed and resumed has several
// runs. A move is a command that changes which store is the authority. The stall limit is the
// longest downtime that a cutover or a rollback may cause before it is undone (--max-stall).
//
// To pin a commit is to record its cursor, its revision and the digest of the history up to it, in
// a plan or in the manifest. Later checks compare the store with that record. The tail is the
// commits that arrived after the last copy.
//
// Two terms concern a Goal in Markdown files. A preselected store is an empty SQLite database, with a
// selector, that LoopX has prepared but does not use yet. A retained history is the archive in which an
// earlier rollback kept the commits that Markdown cannot store.
//
// The intent is the manifest's entry for a command that has begun and not finished. The outcome is
// a command's stored result, which a retry gets again. The operator lock admits one loopx-migrate
// command to a Goal at a time; LoopX's locks keep agents from writing.
//
// # The planner
//
// The planner (plan.go and plan_*.go) reads the Goal and returns a [Plan]: the two stores, the pinned commit,
// the effects, and the holds that block the command. [Flow.Inspect] lists such holds without a command.
//
// # The steps
//
// [Steps] returns the table of steps.
//
//	      step               store that takes writes afterwards   last step of
//	 1    recordStart        old
//	 2    freezeSelector     none [1]
//	 3    fenceOldStore      none
//	 4    recordLastCommit   none                                 freeze
//	 5    copyRemainder      none                                 import
//	 6    compareStores      none                                 compare
//	 7    installNewStore    none
//	 8    retireOldStore     none
//	 9    publishSelector    new [2]
//	10    unfenceNewStore    new
//	11    verifyAndFinish    new                                  promote, cutover, rollback
//
//	[1] A LoopX release that obeys only the writer fence can write Markdown files until step 3.
//	[2] A store that was fenced, or was built in a server, takes writes only after step 10.
//
// A step's changes to the stores and the selector are durable before the next step begins. A
// cutover or a rollback may delay saving the result of step 4 until step 6. Before step 1, both
// commands pre-copy and compare the history while the old store is live, so that only the tail is
// left for the downtime.
//
// At most one store accepts writes at any instant. Only a change of the selector passes that right
// from one store to another, and the selector is frozen in between.
//
// A cutover to the Markdown files is an export. It runs the steps in the direction of a rollback, although no
// migration precedes it (export_to_markdown.go).
//
// # Failures
//
// A command saves its intent before it changes a store or the selector. After a kill, nothing
// continues by itself: the Goal stays as the table says until an operator resumes or aborts.
//
// Resume, or the same command again, runs the remaining steps of the interrupted command. It starts
// from the phase in the manifest, and each step skips work that is already done.
//
// Abort undoes the steps. It moves the old store back and verifies it, sets the new store aside,
// restores the selector, and then lifts the old store's fence. The old store keeps every commit.
// After step 9 the new store is the authority, so abort refuses and only resume remains.
//
// Freeze, cutover and rollback undo their own steps when they fail before step 9 is done, so that
// agents do not wait for an operator. Import, compare and promote leave the Goal as it is. Resume
// finishes an undo or an abort that was killed.
//
// An undo must work while the fault that caused it lasts. It therefore makes the old store writable
// even if the new store cannot be set aside or the manifest cannot be saved, and leaves the rest to
// resume or abort (undo.go, disk_fault_recovery.go). The exception is a new store that could take writes:
// the old store then stays fenced until the new one is set aside.
//
// If step 11 finds that the new store has the wrong content, the Goal is frozen again, and abort
// returns it to the old store.
//
// The manifest and the selector may have been put back from a backup. No command therefore begins while
// another store has later work than the one that it would continue with (checkOwnedAndConsistent).
//
// # The command protocol
//
// [Flow.Run] executes the commands of the table in this order (run_command.go): check the grant;
// return the operation's stored outcome, if any; take the operator lock; plan again and require the
// previewed digest; save the intent; run the steps; record the completion in the manifest; store
// the outcome. [Flow.Once] gives other commands the same protocol without the intent and the steps.
//
// # What Flow delegates
//
// [Flow] is also the entry to work that moves no Goal. Other packages do that work, and none of
// them calls back into the engine. For their commands, this package adds the plan and the protocol.
//
//	package     methods of Flow
//	observe     ReadState, InStore, StuckLocks
//	health      Status, Check, CheckLoopX; the health that Conclude adds to a result
//	preflight   CheckHasAllWork; the questions before each plan
//	statefile   Display, Project
//	grants      Grants, ChangeGrants
//	headchange  ChangeHead
//	storecopy   CopyAlone, ExportArchive
//
// # Other code that switches stores
//
// There are two sequencers. This package runs migrations and rollbacks. Package transfer
// runs restores and hand-overs through [Flow.Once], with its own states, freeze, undo and resume.
//
// Four packages write the selector of a live Goal, all through package fence, and each has its own
// mark of an unfinished command:
//
//	package   commands                    mark
//	cutover   those above, resume, abort  the intent in the manifest
//	transfer  restore, hand-over          transfer.json
//	adopt     the command of that name    the file "adopting"
//	sharing   join, leave                 joining.json (join only)
package cutover
