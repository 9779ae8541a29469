package bootstrap

import "github.com/loopx-project/loopx-migrate/authority"

// Deprecated: Use [CheckEqual].
//
//go:fix inline
func Done(source, candidate authority.Lineage) error { return CheckEqual(source, candidate) }
