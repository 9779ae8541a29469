package loopx

var refusesRetiredPauses = releaseRange{since: "2.4.0"}

// RefusesRetiredPauses reports whether the release refuses a whole registry in which an entry has a value that
// registry.RetiredPause finds.
func (r Release) RefusesRetiredPauses() bool { return r.inRange(refusesRetiredPauses) }
