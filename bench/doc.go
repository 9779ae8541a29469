// Package bench holds the benchmarks that check the program against the targets in
// docs/reference/performance.md. They build
// the program, run its commands as separate processes on disposable Goals, and compare their cost with that of
// hashing the same journal with SHA-256 in the same run.
//
//	make bench
package bench
