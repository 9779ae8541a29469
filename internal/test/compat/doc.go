// Package compat tests that what an earlier release stored can still be opened, and that hosts of two releases can
// share a Goal. The releases are built from the repository's history. Run it with make compat.
package compat
