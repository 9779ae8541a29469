package reason

// Acceptance says when a hold may be accepted, and what can be done instead.
type Acceptance struct {
	// Condition completes "If ..., you can accept this".
	Condition string
	// Cure is a clause that says how to remove the hold. The same command then succeeds, with CureFlags added.
	Cure      string
	CureFlags []string
	// Preparation is a command that makes Condition true. The hold must still be accepted afterwards.
	Preparation []string
}

func (e Entry) acceptIf(condition string) Entry { e.Acceptance.Condition = condition; return e }

func (e Entry) curedBy(cure string, flags ...string) Entry {
	e.Acceptance.Cure = cure
	e.Acceptance.CureFlags = flags
	return e
}

func (e Entry) preparedBy(command ...string) Entry { e.Acceptance.Preparation = command; return e }

// ConfirmServerGone is the prerequisite of a command that accepts ServerLost.
const ConfirmServerGone = "make sure that the server is gone for good, since its newest commits are given up"
