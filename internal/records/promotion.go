package records

import "github.com/loopx-project/loopx-migrate/manifest"

// IsPromotionFinished reports whether the promotion has passed its last step. Until then, the steps and their undo
// are those of the migration, from source to target. Afterwards they are those of its rollback.
func IsPromotionFinished(m *manifest.Manifest) bool {
	return m.Promotion != nil && m.Promotion.FullReread
}

// PromotionAwaitsVerification reports whether the target was published, and the promotion is not finished.
func PromotionAwaitsVerification(m *manifest.Manifest) bool {
	return m.Promotion != nil && !IsPromotionFinished(m)
}
