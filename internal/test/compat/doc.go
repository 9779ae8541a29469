// Package compat tests backward compatibility: programs written against an earlier release keep working, and data
// that an earlier release stored can still be opened.
//
// Expected values come from the releases themselves, built from the repository's
// history. Run the tests with make compat.
package compat
