package human

// The labels of the notes that a preview has once for each Todo. Their text is the Todo, a colon and the finding.
const (
	BoxLabel       = "Box"
	NoTurnLabel    = "No turn"
	OldLeaseLabel  = "Old lease"
	AwaitedLabel   = "Awaited"
	DiffersLabel   = "Differs"
	TaskClassLabel = "Task class"
)

// TodoLabels lists those labels. A screen shows one row for each.
var TodoLabels = []string{BoxLabel, NoTurnLabel, OldLeaseLabel, AwaitedLabel, DiffersLabel, TaskClassLabel}

// Placeholders in a printed command, which the operator replaces with who accepts a hold, and why. Both
// contain a space, so that they are printed in quotes and can be replaced by any text.
const (
	OwnerToFill  = "YOUR NAME"
	ReasonToFill = "THE REASON"
)

// The labels by which one package finds a note or row that another has written. JSON has them too, so they are fixed.
const (
	// UndoesLabel dates the migration that a rollback undoes.
	UndoesLabel = "Undoes"
	// LastMoveLabel says that a later move than that one has failed.
	LastMoveLabel = "Last move"
	// WarningLabel marks a problem that does not block a plan.
	WarningLabel = "Warning"
	// NotMigratedLabel, LeftOutLabel and NotListedLabel name what a move, a backup or a preview omits.
	NotMigratedLabel = "Not migrated"
	LeftOutLabel     = "Left out"
	NotListedLabel   = "Not listed"
	// DataLabel says what a move copies, or has verified.
	DataLabel = "Data"
	// DowntimeLabel says for how long a move stops agents.
	DowntimeLabel = "Downtime"
	// TenantLabel names the Goal's tenant in PostgreSQL.
	TenantLabel = "Tenant"
	// AcceptedLabel lists the accepted holds.
	AcceptedLabel = "Accepted"
	// AfterMoveLabel names what LoopX answers differently once a Goal has left Markdown.
	AfterMoveLabel = "After the move"
	// ProseLabel names a saved copy of the state file with prose that the file lacks.
	ProseLabel = "Prose"
	// LoopXLabel gives the result of LoopX's check of a command.
	LoopXLabel = "LoopX"
)
