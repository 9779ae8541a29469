// Package compat tests backward compatibility: programs written against an earlier release keep working, and data
// that an earlier release stored can still be opened.
//
// Expected values come from the releases themselves, built from the repository's history. Their API, flags and answers
// never change, so testdata/releases has them, and only the long form computes them again. Run it with make compat.
package compat
