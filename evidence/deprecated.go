package evidence

// Deprecated: Use LeftAlone, which allows for commits of agents.
func (s RehearsedSource) Untouched() bool {
	return s.TreeBefore == s.TreeAfter
}
