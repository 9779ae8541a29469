// Package e2e tests loopx-migrate from outside, in scenarios that span several commands. Its ordinary files set up Goals
// and servers and run the program, also for the tests of single commands and for package crashtest.
package e2e
