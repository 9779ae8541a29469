// Package compat holds the tests of the two compatibility promises: a program written
// against a release keeps working, and what a release stored still opens.
//
// Expected values come from the releases themselves, built from the repository's
// history. Run the tests with make compat.
package compat
