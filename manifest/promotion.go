package manifest

// IsPromotionFinished reports whether the promotion has passed its last step. Until then, the steps and their undo
// are those of the migration, from source to target. Afterwards they are those of its rollback.
func IsPromotionFinished(m *Manifest) bool {
	return m.Promotion != nil && m.Promotion.FullReread
}
