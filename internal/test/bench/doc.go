// Package bench holds benchmarks that docs/development/benchmarks.md describes. They build
// the program, run its commands as separate processes on disposable Goals, and compare their cost with that of
// hashing the same journal with SHA-256 in the same run.
//
//	make bench
package bench
