package records

import "github.com/loopx-project/loopx-migrate/manifest"

// PromotionAwaitsVerification reports whether the target was published, and the promotion is not finished.
func PromotionAwaitsVerification(m *manifest.Manifest) bool {
	return m.Promotion != nil && !manifest.IsPromotionFinished(m)
}
