package reason

// Policy is how the programs treat a code. An entry sets each field with the method of the same name.
type Policy struct {
	Advice Advice
	// Correction is the change of the typed flags that removes the cause, if the code alone says what that is.
	Correction Correction
	// Fulfilled failures leave the user with what was asked for, so that nothing remains to be done.
	Fulfilled bool
	// Undone failures come from a move that has undone itself.
	Undone bool
	// OfAdoption failures of a Goal in PostgreSQL end only when adopt has run.
	OfAdoption bool
	// ExplainOnly says that the entry's remedy does not fit every place that raises the code. Screens then omit it,
	// and each place gives its own.
	ExplainOnly bool
	// NeedsNewPreview failures mean that the Goal may have changed since the user decided, so a retry loses its --yes.
	NeedsNewPreview bool
	// Acceptance is the advice for a hold that can be accepted.
	Acceptance Acceptance
	// Summary describes a group of holds whose details differ. It is also recorded when one of them is accepted.
	Summary string
	// ByRecord holds must be accepted one by one, as CODE:RECORD. Each concerns commits that may be lost, or the
	// choice of a store or runtime root, so the operator has to read it.
	ByRecord bool
	// Conditional holds depend on the host or the release. A script may accept them where they are not raised.
	Conditional bool
	// OfPromotion holds are raised by a promotion and by no other command.
	OfPromotion bool
	// OfLoopX holds say that the installed LoopX could not use the Goal.
	OfLoopX bool
	// Transient failures come from load on the host. The fleet repeats the command.
	Transient bool
	// Recheck holds can clear without a change of the plan. The fleet previews the Goal again.
	Recheck bool
	// EndsWithLease holds go away when a running lease ends, so a command can wait for that.
	EndsWithLease bool
	// Question holds are no obstacle: a flag or a reply at the terminal answers them.
	Question bool
	// OfWholeGoal holds concern no Todo, file or process. Their record is only a key for --accept, and is not shown.
	OfWholeGoal bool
	// OfValue holds each concern one value that Markdown cannot hold. A screen lists them all.
	OfValue bool
	// PlanFlags are the flags of "loopx-fleet plan" that clear the hold.
	PlanFlags []string
}

func (e Entry) explainOnly() Entry { e.ExplainOnly = true; return e }

func (e Entry) needsNewPreview() Entry { e.NeedsNewPreview = true; return e }

func (e Entry) correctedBy(c Correction) Entry { e.Correction = c; return e }

func (e Entry) fulfilled() Entry { e.Fulfilled = true; return e }

func (e Entry) undone() Entry { e.Undone = true; return e }

func (e Entry) endedByAdoption() Entry { e.OfAdoption = true; return e }

func (e Entry) summary(text string) Entry { e.Summary = text; return e }

func (e Entry) acceptedPerRecord() Entry { e.ByRecord = true; return e }

func (e Entry) dependsOnHostOrRelease() Entry { e.Conditional = true; return e }

func (e Entry) raisedOnlyByPromotion() Entry { e.OfPromotion = true; return e }

func (e Entry) causedByInstalledLoopX() Entry { e.OfLoopX = true; return e }

func (e Entry) transient() Entry { e.Transient = true; return e }

func (e Entry) recheckedByFleet() Entry { e.Recheck = true; return e }

func (e Entry) endsWithLease() Entry { e.EndsWithLease = true; return e }

func (e Entry) clearedByPlanFlags(flags ...string) Entry { e.PlanFlags = flags; return e }

func (e Entry) question() Entry { e.Question = true; return e }

func (e Entry) ofWholeGoal() Entry { e.OfWholeGoal = true; return e }

func (e Entry) ofValue() Entry { e.OfValue = true; return e }
