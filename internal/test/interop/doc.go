// Package interop tests this program against a real LoopX, through the command line of the release that
// scripts/interop-install.sh installs. The other tests in this repository use recorded answers of LoopX.
//
// The tests have the build tag interop. Run them with make interop, which first installs LoopX and two earlier
// releases that write Markdown files. LOOPX_MIGRATE_INTEROP names another folder that the script installed into.
// LOOPX_MIGRATE_INTEROP_LOOPX names the loopx of any virtual environment, to be tested instead of pip's newest.
// Each LoopX command has a time limit and a private HOME and TMPDIR, and its background processes are stopped when
// the tests end. With -short, the rollback test makes five new commits in its first round instead of fifty.
//
// The two benchmarks compare the speed of both programs on one history in one run:
//
//	go test -tags interop -run '^$' -bench Interop -benchtime 1x -timeout 60m ./internal/test/interop
package interop
