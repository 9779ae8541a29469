package loopx

// MayLackPostgreSQLStore reports whether the release is one of those that no longer publish a PostgreSQL store.
func (r Release) MayLackPostgreSQLStore() bool { return !r.before("2.4.2") }
