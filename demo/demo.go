// Package demo provides a disposable Goal, on which the examples run.
package demo

import (
	"github.com/loopx-project/loopx-migrate/internal/goal/demogoal"
	"github.com/loopx-project/loopx-migrate/testdata/fixtures"
)

// Unpack copies a sample Goal, which LoopX 1.2.0 created and promoted, to a new temporary folder. The subfolders
// runtime and project are its runtime root and its project. The caller removes the folder, also after an error.
func Unpack() (dir string, err error) { return demogoal.Temporary(fixtures.Promoted) }
