// Package crashtest interrupts commands and damages their stores, and then follows the printed advice. It has the crash
// matrices, the walks and the torture test. An observer that shares no code with the engine judges the results.
//
// Most tests start the program. Those in ordinary files intercept each durable effect, and so must share a process with
// it. Since package main cannot be imported, cmd/loopx-migrate/crash_linux_test.go calls them.
package crashtest
