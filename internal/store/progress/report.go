package progress

// Report is one progress report of a long operation.
type Report struct {
	Act   string // the activity, such as "verify" or "copy"
	Arm   string
	Done  uint64 // commits
	Total uint64 // commits, or 0 if unknown
	// Beside is set while the store is read for a comparison with other stores.
	Beside bool
	// Step of Steps is the rehearsal's step that is running, counted from 1. Both are 0 outside a rehearsal.
	Step, Steps int
}
