// Package platformtest holds end-to-end tests of the built program that run on every operating system.
//
// They need the build tag faultinject. The tag installed adds tests that need LoopX in the python
// on PATH and a PostgreSQL server; withpostgres provides one. LM_TEST_PROGRAM names a program that
// was built beforehand, for a system without Go.
package platformtest
