// Package ladder tests the manual's claims by running scripts against the command line.
//
// Each claim is a file scripts/ID.txtar for testscript (github.com/rogpeppe/go-internal). It begins with two
// comments, the claim and the section of the manual that makes it, followed by the commands that test it. A third
// comment, "guarantee: STAGE; COMMAND; TEST...", gives the claim a row in docs/reference/guarantees.md. A fourth,
// "only tests: TEXT", names the part of that guarantee which the script cannot show.
//
// Scripts can use testscript's own commands (cp, rm, cmp, grep, stdout, env ...) and those below. The first
// three, and owner, can be negated with "!".
//
//	loopx-migrate ARGS...   run the program with JSON output; it must succeed. After "!" it must fail
//	                        with a reason code and a one-line message
//	next [FILE]             run the next command that the last output, or the output in FILE, printed.
//	                        Placeholders (--owner, --reason) are filled in
//	answer NAME [VALUE]...  check fields of the last output: answer exit 3 reason_code wrong_phase,
//	                        answer stores.0.cursor 231, answer stores.len 1. A NAME alone must be present
//	keep VARIABLE NAME      copy a field of the last output to a variable
//
//	goal [STAGE]            create a disposable Goal: live (the default), frozen, imported, compared or
//	                        promoted. The stages files and files-promoted start from Markdown files
//	tree save|same [loopx]  record all files of the runtime root, or require that none changed. With loopx,
//	                        ignore the migration folder, where even refused commands are recorded
//	history save|same       the same for the digest of the Goal's longest history, $HISTORY
//	takes-writes STORE      require that LoopX would now write to STORE: file, sqlite or nobody
//	head FILE, commit FILE  write the Goal's current state to a file; commit the state in a file, as
//	                        LoopX would
//	edit FILE PATTERN TEXT  replace the first match of a regular expression
//	find VARIABLE PATTERN   set a variable to the only file that matches a glob
//	canonical FILE          require JSON in LoopX's canonical form
//	nothing-private [FILE]  require that a file, or all output so far, has no path, credential or Todo text
//
//	kill-at N [EVERY]       run the printed next command, and kill it when it opens its Nth store (or store
//	                        number N times EVERY). A script that uses $N is repeated with 1, 2, 3 ...
//	                        until the command opens fewer stores
//	survives                after kill-at: require that at most one store takes writes, that status names it,
//	                        that resume finishes any unfinished command, and that the killed one then succeeds
//	interrupt-at N          like kill-at, but with a Ctrl-C; the command must stop at a safe point
//	pause-at N, continue    suspend the command at that point and set $PID; resume it and require success
//	lock GOAL               hold the operator lock of a Goal until the script ends
//	give-away               make another user the owner of the Goal's files. Needs root
//	owner loopx-migrate ARGS..., owner next
//	                        run a command as that user
//	server                  start an empty private PostgreSQL server, $SERVER, for the rest of the script
//	loopx [ARGS...]         run LoopX. Without ARGS, make it the test writer that a freeze must refuse
//	built COMMAND [FLAG]    end the claim as pending unless the program has that command and flag
//	untried REASON          end the claim as unverified
//	tested-by COMMAND...    the same, for a claim that only that command of the source tree can test
//	[server], [loopx]       conditions: run the line only if PostgreSQL is installed, or LoopX was given
//
// $GOAL is the Goal's folder. $JOURNAL, $DATABASE, $SELECTOR, $FENCE, $RECORD (the manifest), $REGISTRY and
// $STATE are its files. $ZEROS is a string of 64 zeros.
package ladder
