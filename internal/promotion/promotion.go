// Package promotion reads from a manifest how far its promotion has come, which decides the direction of the steps.
package promotion

import "github.com/loopx-project/loopx-migrate/manifest"

// IsFinished reports whether the promotion has passed its last step. Until then, the steps and their undo are those of
// the migration, from source to target. Afterwards they are those of its rollback.
func IsFinished(m *manifest.Manifest) bool { return m.Promotion != nil && m.Promotion.FullReread }

// AwaitsVerification reports whether the target was published, and the promotion is not finished.
func AwaitsVerification(m *manifest.Manifest) bool { return m.Promotion != nil && !IsFinished(m) }
