// Package ladder tries what this program claims, claim by claim, through its own command line.
//
// Each claim is a script, scripts/ID.txtar, for testscript (github.com/rogpeppe/go-internal): the
// claim, where it is made, and the lines that hold the program to it.
//
// The commands beside testscript's own (cp, rm, cmp, grep, stdout, env ...); the first three, and owner,
// demand the opposite after !:
//
//	loopx-migrate ARGS...   run the program, which must succeed. After ! it must refuse, with a
//	                        reason code and one sentence. It answers in JSON
//	next [FILE]             run the line that the last answer, or the one in FILE, printed to be
//	                        run next. What it leaves to a person (--owner, --reason) is filled in
//	answer NAME [VALUE]...  demand facts of the last answer: answer exit 3 reason_code wrong_phase,
//	                        answer stores.0.cursor 231, answer stores.len 1; alone, that there is one
//	keep VARIABLE NAME      give a fact of the last answer to a variable
//
//	goal [STAGE]            a disposable Goal: live (the default), frozen, imported, compared or
//	                        promoted; files and files-promoted are in LoopX's legacy files
//	tree save|same [loopx]  remember every byte of the Goal, or demand that none changed; loopx
//	                        leaves out this program's own folder, where refusals are on record
//	history save|same       the same for the digest of its longest history, $HISTORY
//	takes-writes STORE      demand where a writer of LoopX would write now: file, sqlite or nobody
//	head FILE, commit FILE  write the state that the Goal's store holds to a file; commit one, as
//	                        LoopX would
//	edit FILE PATTERN TEXT  replace what a pattern first finds
//	find VARIABLE PATTERN   give the one file that a pattern names to a variable
//	canonical FILE          demand LoopX's canonical form
//	nothing-private [FILE]  demand that a file, or all answers so far, hold no path, credential or text
//
//	kill-at N [EVERY]       run the line that the last answer printed, and kill it where it opens
//	                        its Nth store (its N times EVERYth). A script that says $N runs with 1,
//	                        2, 3 ... until there is no such store
//	survives                after it: at most one store takes writes, status says which, resume
//	                        finishes what is on record, and the same line ends well
//	interrupt-at N          the same with a Ctrl-C, which must end at a safe point
//	pause-at N, continue    stop that process there, $PID; let it go on, which must end well
//	give-away               give the Goal to another user. Needs root
//	owner loopx-migrate ARGS..., owner next
//	                        run a line as that user
//	server                  an empty private PostgreSQL server, $SERVER, for the lines that follow
//	loopx [ARGS...]         run LoopX's own program; alone, let it be the writer whose try must fail
//	built COMMAND [FLAG]    leave the claim pending unless the program has that
//	untried REASON          leave it unverified
//	[server], [loopx]       before a line: only where there are server programs, or LoopX was named
//
// $GOAL is the Goal's folder; $JOURNAL, $DATABASE, $SELECTOR, $FENCE, $RECORD, $REGISTRY and $STATE
// are its files, and $ZEROS are 64 of them.
package ladder
