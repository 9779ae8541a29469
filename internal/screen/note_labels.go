package screen

// The labels of the notes that a preview has once for each Todo. Their text is the Todo, a colon and the finding.
const (
	BoxLabel      = "Box"
	NoTurnLabel   = "No turn"
	OldLeaseLabel = "Old lease"
	AwaitedLabel  = "Awaited"
	DiffersLabel  = "Differs"
)

// TodoLabels lists those labels. A screen shows one row for each.
var TodoLabels = []string{BoxLabel, NoTurnLabel, OldLeaseLabel, AwaitedLabel, DiffersLabel}

// UndoesLabel is the label of the note that dates the migration which a rollback undoes.
const UndoesLabel = "Undoes"
