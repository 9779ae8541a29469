package main

import (
	"slices"
	"time"

	"github.com/urfave/cli/v2"
)

func (e *env) promoteCommand() *cli.Command {
	return &cli.Command{
		Name:   "promote",
		Usage:  "make the verified copy the authority",
		Flags:  slices.Concat(rehearsalFlags(), []cli.Flag{writersStoppedFlag()}, executeFlags(), holdFlags()),
		Action: e.newMutatingAction(e.runMigrationCommand),
	}
}

func (e *env) abortCommand() *cli.Command {
	return &cli.Command{
		Name:  "abort",
		Usage: "cancel an unfinished move and unfreeze the Goal",
		Flags: append(append(executeFlags(), holdFlags()...),
			&cli.BoolFlag{Name: "without-record", Usage: "the manifest is lost: use the frozen selector"}),
		Action: e.newMutatingAction(e.runMigrationCommand),
	}
}

func (e *env) resumeCommand() *cli.Command {
	return &cli.Command{
		Name:   "resume",
		Usage:  "finish an interrupted command",
		Flags:  append(executeFlags(), detailsFlag()),
		Action: e.newMutatingAction(e.runMigrationCommand),
	}
}

func (e *env) freezeCommand() *cli.Command {
	return &cli.Command{
		Name:        "freeze",
		Usage:       "fence the source against all writers until promote or abort",
		Description: "While frozen, LoopX refuses reads as well as writes of this Goal.",
		Flags: append(append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the target `STORE`: sqlite, file, postgres or a PostgreSQL URL"},
			writersStoppedFlag(),
			handoffModeFlag(),
		}, executeFlags()...), throughAndHoldFlags()...),
		Action: e.newMutatingAction(e.runMigrationCommand),
	}
}

// writersStoppedFlag lets the operator confirm that writers which ignore the fence have been stopped.
func writersStoppedFlag() cli.Flag {
	return &cli.BoolFlag{Name: "writers-stopped", Usage: "you have stopped all writers that ignore the fence: old LoopX releases, editors and scripts"}
}

// handoffModeFlag chooses the handoff mode for Markdown files whose current mode no other store supports.
func handoffModeFlag() cli.Flag {
	return &cli.StringFlag{Name: "handoff-mode", Usage: "for Markdown files: how agents hand work over from then on `soft_claim|hard_lease|auto`"}
}

func (e *env) rollbackCommand() *cli.Command {
	return &cli.Command{
		Name:  "rollback",
		Usage: "revert a migration, keeping all later commits",
		Description: "Copies the commits made since the migration to the original store, compares both,\n" +
			"and only then makes the original the authority again. A failure before that is\n" +
			"undone automatically. After a failed cutover, it says how to go back.",
		Flags: append([]cli.Flag{
			&cli.DurationFlag{
				Name:  "max-stall",
				Usage: "undo the move if the downtime exceeds this `TIME` (default: after 30s without progress)",
			},
			&cli.BoolFlag{Name: "upgrade-journal", Usage: "write a v0 journal in format v1, which is much shorter; needs LoopX 1.2.1 or later"},
			waitFlag(), writersStoppedFlag(), allFlag(),
			&cli.StringFlag{Name: "since", Usage: "undo only a migration made since this `DATE` or age (2026-03-01, 2h, 3d)"},
		}, append(throughAndHoldFlags(), executeFlags()...)...),
		Action: e.newMutatingAction(e.rollback),
	}
}

func (e *env) cutoverCommand() *cli.Command {
	return &cli.Command{
		Name:  "cutover",
		Usage: "migrate a Goal, or with --all every Goal, to another store",
		Description: "Everything that can be done while the source is live is done first. A move whose\n" +
			"downtime cannot fit --max-stall is refused before the fence; one that exceeds it is undone.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the target `STORE`: sqlite, file, postgres or a PostgreSQL URL"},
			writersStoppedFlag(),
			handoffModeFlag(),
			&cli.DurationFlag{Name: "max-stall", Value: time.Second, Usage: "undo the move if the downtime exceeds this `TIME`; a slow disk raises the default"},
			waitFlag(), allFlag(),
		}, append(append(rehearsalFlags(), throughAndHoldFlags()...), executeFlags()...)...),
		Action: e.newMutatingAction(e.runMigrationCommand),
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
