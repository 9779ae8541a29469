//go:build !brokenimport

package bootstrap

import "github.com/loopx-project/loopx-migrate/authority"

// injectDefect returns the source unchanged. With the build tag brokenimport, another version corrupts rows
// on purpose, to test that a comparison detects it.
func injectDefect(source authority.Auditor) authority.Auditor { return source }
