package main

import "github.com/urfave/cli/v2"

// executeFlags returns the flags of every command that can change something.
func executeFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "confirm", Usage: "show the preview, ask for what is missing, then execute it"},
		&cli.BoolFlag{Name: "yes", Usage: "execute the preview without asking; accepts no hold"},
		&cli.BoolFlag{Name: "execute", Usage: "do what the preview with that digest said"},
		&cli.StringFlag{Name: "operation-id", Usage: "the `ID` of this command; a preview generates one"},
		&cli.StringFlag{Name: "plan-digest", Usage: "with --execute: the `DIGEST` that the preview printed"},
	}
}

// throughAndHoldFlags returns --through and the flags that accept holds.
func throughAndHoldFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{
			Name:  "through",
			Usage: "with --execute over a live source: the `CURSOR` that the preview pinned",
		},
	}, holdFlags()...)
}

// detailsFlag returns --details, which lists each hold and finding separately.
func detailsFlag() cli.Flag {
	return &cli.BoolFlag{Name: "details", Usage: "show every hold, step and identity"}
}

// holdFlags returns the flags that show and accept holds.
func holdFlags() []cli.Flag {
	return []cli.Flag{
		detailsFlag(),
		&cli.StringSliceFlag{Name: "accept", Usage: "accept the holds of a kind, `CODE`, or one by CODE:RECORD; repeatable"},
		&cli.StringFlag{Name: "owner", Usage: "who accepts it, a `NAME` (default: the system user)"},
		&cli.StringFlag{Name: "reason", Usage: "`WHY` it is accepted"},
	}
}

// writersStoppedFlag lets the operator confirm that writers which ignore the fence have been stopped.
func writersStoppedFlag() cli.Flag {
	return &cli.BoolFlag{
		Name:  "writers-stopped",
		Usage: "you have stopped all writers that ignore the fence: old LoopX releases, editors and scripts",
	}
}

// handoffModeFlag chooses the handoff mode for Markdown files whose current mode no other store supports.
func handoffModeFlag() cli.Flag {
	return &cli.StringFlag{
		Name:  "handoff-mode",
		Usage: "for Markdown files: whether agents will only claim Todos or lease them; auto is hard_lease if they have taken leases `soft_claim|hard_lease|auto`",
	}
}

func rehearsalFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "rehearsal", Usage: "the result of a rehearsal, a `FILE`"},
		&cli.BoolFlag{Name: "require-rehearsal", Usage: "demand a rehearsal for any target, and let nobody waive it"},
		&cli.DurationFlag{Name: "rehearsal-max-age", Usage: "how old the rehearsal may be (default 24h)"},
		&cli.StringFlag{Name: "qualification", Usage: "the ledger.json of qualify, a `FILE`; a long history needs one"},
	}
}

// waitFlag is for commands that can be blocked by active leases, which cannot be moved with the Goal.
func waitFlag() cli.Flag {
	return &cli.DurationFlag{Name: "wait", Usage: "for Markdown files: wait for leases to end, at most this `TIME`"}
}
