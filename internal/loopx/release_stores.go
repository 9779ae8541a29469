package loopx

// MayLackPostgreSQLStore reports whether the release is later than the last one that is known to publish its own
// PostgreSQL store.
func (r Release) MayLackPostgreSQLStore() bool { return Release("2.4.0").before(r) }
