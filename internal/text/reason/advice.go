package reason

// NothingToDo is the remedy if the user already has what was asked for. It is no prerequisite of a step.
const NothingToDo = "nothing has to be done"

// DecideToUndoMove is the prerequisite of a step that undoes a move in place of the restore that was typed.
const DecideToUndoMove = "decide whether you want to undo the move, which needs no backup"

// DecideToExport is the prerequisite of a cutover to the Markdown files that the user has not asked for.
const DecideToExport = "make sure that you want the Goal in Markdown files, which LoopX 2 cannot write"

// Step is a kind of next step after a failure.
type Step int

// The steps. With ByState, the Goal's state decides.
const (
	ByState Step = iota
	Retry        // preview the same request again, after Advice.Need if there is one
	Abort        // the open migration cannot succeed
	Run          // run Advice.Command, which moves no Goal
	Help         // an argument is wrong: the same command would fail again
	Repeat       // run the same command with Advice.Flags added
	None         // no command helps, unless the failing command names one
)

// Correction is a change of the typed flags.
type Correction int

// The corrections.
const (
	NoCorrection Correction = iota
	AddTarget
	DropTargetPath
	DropAcceptances
	DropFlagsWithoutEffect
	RaiseStallLimit
)

// Advice is the next step that a code calls for.
type Advice struct {
	Step    Step
	Command string
	Flags   []string
	Need    string // what a person has to do first
	Purpose string // what the repeated command does differently
}

func (e Entry) adviseRetry() Entry { e.Advice = Advice{Step: Retry}; return e }

func (e Entry) adviseRetryAfter(need string) Entry {
	e.Advice = Advice{Step: Retry, Need: need}
	return e
}

func (e Entry) adviseAbort() Entry { e.Advice = Advice{Step: Abort}; return e }

func (e Entry) adviseCommand(command string) Entry {
	e.Advice = Advice{Step: Run, Command: command}
	return e
}

func (e Entry) adviseHelp() Entry { e.Advice = Advice{Step: Help}; return e }

func (e Entry) adviseRepeatWith(flags ...string) Entry {
	e.Advice = Advice{Step: Repeat, Flags: flags}
	return e
}

// adviseNothing marks a code for which no next command helps.
func (e Entry) adviseNothing() Entry { e.Advice = Advice{Step: None}; return e }

// onScreen sets the remedy that screens show in place of a general one with several branches.
func (e Entry) onScreen(remedy string) Entry { e.Advice.Need = remedy; return e }

// adviseRetryTo advises the command in a form that avoids the failure. purpose completes "To ...", or is empty
// for the command's own.
func (e Entry) adviseRetryTo(purpose string) Entry {
	e.Advice = Advice{Step: Retry, Purpose: purpose}
	return e
}

// LosesWithCopy is what an abort loses once the source lacks commits that were copied.
const LosesWithCopy = "the commits that only the copy has"
