// Package hold describes why a command cannot run. A [Hold] is one named condition that blocks it,
// found in a Goal's head, Markdown files or surroundings, or in a missing rehearsal or
// qualification. A [Refusal] is the error that the operator sees. The package opens no store and
// changes nothing.
//
// The detail of a hold is part of the plan digest. Rewording one invalidates plans that an earlier
// release previewed.
package hold
