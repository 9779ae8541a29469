package parity

// Deprecated: Use [Options.RequiresCoverage].
//
//go:fix inline
func (o Options) Gated() bool { return o.RequiresCoverage() }
