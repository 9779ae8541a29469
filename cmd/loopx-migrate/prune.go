package main

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
)

func (e *env) pruneCommand() *cli.Command {
	return &cli.Command{
		Name: "prune", Usage: "free the disk space of old stores, and finish a migration",
		Description: "A store is removed only if the authority has all its commits. Removing the\n" +
			"original store gives up the rollback, and needs an accepted hold. Markdown\n" +
			"files, rows in PostgreSQL and a Goal that was handed over are never touched.",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringSliceFlag{Name: "free", Usage: "remove only this `NAME` of the list (repeatable)"}, allFlag(),
		}, executeFlags(), holdFlags()),
		Action: e.newMutatingAction(e.prune),
	}
}

func (e *env) prune(ctx context.Context, _ *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	flow, err := e.openFlow(g)
	if err != nil {
		return nil, err
	}
	if len(r.Free) > 0 {
		return e.pruneNamedLeftovers(ctx, g, r)
	}
	if r.Execute || len(r.Accept) > 0 {
		return nil, usageError("argument_missing", "prune --execute and --accept need --free; prune alone lists the names")
	}
	all, err := beside.Leftovers(ctx, flow)
	if err != nil {
		return nil, err
	}
	found := groupLeftovers(all)
	a := &answer.Answer{Status: answer.Done, Headline: found.describeFreeableSpaceOf(flow.Place.GoalID())}
	a.Sentence = a.Headline + " Nothing was changed."
	if s := e.asSubcommand; s != nil && s.set == nil && len(found.free)+len(found.rollback) > 0 && slices.Contains(s.parent.words, "--yes") {
		a.Headline = "Nothing was freed: --yes needs --free NAME or --all. " + a.Headline
		a.Sentence = a.Headline
	}
	a.Fact("leftovers", append([]beside.Leftover{}, all...))
	a.Show(leftoverTables(all)...)
	if e.outputMode != outputJSON && len(found.free)+len(found.rollback) > 0 {
		a.Next = []string{beside.CommandPrune, "--confirm"}
	} else if len(found.free) > 0 { // a script that follows "next" is never led to give up a rollback
		a.Next = append([]string{beside.CommandPrune}, found.free.flagsToFreeAll()...)
	}
	return a, nil
}

func (e *env) pruneNamedLeftovers(ctx context.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	a, err := e.runRequest(ctx, g, r)
	if err != nil || a.Status != answer.Done {
		return a, err
	}
	facts, _ := a.Facts["result"].(map[string]string)
	freed, _ := strconv.ParseInt(facts["freed_bytes"], 10, 64)
	a.Headline = "Freed " + screen.Size(freed) + "."
	if facts["rollback"] != "" {
		a.Headline += " The migration is final, and " + e.goal.Flow.Place.GoalID() + " cannot be rolled back."
	}
	if !e.details {
		a.Tables = nil
	}
	return a, nil
}

type leftoverList []beside.Leftover

func (ls leftoverList) totalBytes() (total int64) {
	for _, l := range ls {
		total += l.Bytes
	}
	return total
}

func (ls leftoverList) flagsToFreeAll() (flags []string) {
	for _, l := range ls {
		flags = append(flags, "--free", l.Name)
	}
	return flags
}

// formatSize formats the total size, or returns "" for an empty list.
func (ls leftoverList) formatSize() string {
	if len(ls) == 0 {
		return ""
	}
	return screen.Size(ls.totalBytes())
}

// leftoverGroups sorts leftovers into those that can be removed (free), those that only a rollback needs
// (rollback, and originals for Markdown files and PostgreSQL), and those that must stay (kept). Giving up a rollback to
// originals frees no space, so it is never suggested.
type leftoverGroups struct{ free, rollback, originals, kept leftoverList }

func isAlwaysKept(l beside.Leftover) bool { return l.InServer || strings.HasPrefix(l.Name, "frozen/") }

func groupLeftovers(all []beside.Leftover) (s leftoverGroups) {
	for _, l := range all {
		switch {
		case l.Needed == "":
			s.free = append(s.free, l)
		case l.Hold != "" && isAlwaysKept(l):
			s.originals = append(s.originals, l)
		case l.Hold != "":
			s.rollback = append(s.rollback, l)
		case !isAlwaysKept(l):
			s.kept = append(s.kept, l)
		}
	}
	return s
}

func (s leftoverGroups) describeFreeableSpace() string {
	text := cmp.Or(s.free.formatSize(), "Nothing") + " can be freed"
	switch {
	case len(s.rollback) == 0:
		return text + "."
	case len(s.free) == 0:
		return s.rollback.formatSize() + " can be freed by giving up the rollback."
	}
	return text + ", and " + s.rollback.formatSize() + " more by giving up the rollback."
}

func (s leftoverGroups) describeFreeableSpaceOf(goal string) string {
	return goal + ": " + s.describeFreeableSpace()
}

func leftoverTables(all []beside.Leftover) []screen.Table {
	var t screen.Table
	for _, l := range all {
		if isAlwaysKept(l) {
			t.Add(l.Name, l.What+"; always kept")
			continue
		}
		about := screen.Size(l.Bytes) + ", " + l.What
		if !l.Since.IsZero() {
			about += ", " + l.Since.Format("2006-01-02")
		}
		if l.Needed != "" {
			about += "; kept: " + l.Needed
		}
		t.Add(l.Name, about)
	}
	return []screen.Table{t}
}
