package main

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

func (e *env) pruneCommand() *cli.Command {
	return &cli.Command{
		Name: "prune", Usage: "list what old migrations have left, and free what is named",
		Description: "Never removed are the only copy of a receipt, what a possible rollback needs, and the archives that a later migration\n" +
			"begins with. Rows in a database's quarantine are not touched.",
		Flags: append([]cli.Flag{
			&cli.StringSliceFlag{Name: "free", Usage: "remove this `NAME` of the list (repeatable)"},
		}, executeFlags()...),
		Action: e.changing(e.prune),
	}
}

func (e *env) prune(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	flow, err := e.flow(g)
	if err != nil {
		return nil, err
	}
	if names := c.StringSlice("free"); len(names) > 0 {
		result, err := beside.Prune(ctx, flow, r, names)
		result, err = flow.Conclude(ctx, r, result, err)
		a := e.resultAnswer(r, result)
		if a.Status == answer.Preview && len(a.Ways) > 0 {
			a.Name(freeing(names))
		}
		return a, err
	}
	if r.Execute {
		return nil, usage("argument_missing", "prune --execute needs --free: run prune, which lists what there is")
	}
	all, err := beside.Leftovers(ctx, flow)
	if err != nil {
		return nil, err
	}
	a, total, superfluous := &answer.Answer{Status: answer.Done}, int64(0), []string{}
	b := screen.Table{Title: "LEFT BY MIGRATIONS", Head: []string{"name", "size", "since", "what", "may it go?"}}
	for _, l := range all {
		may := "yes"
		if l.Needed != "" {
			may = "no: " + l.Needed
		} else {
			superfluous, total = append(superfluous, l.Name), total+l.Bytes
		}
		b.Add(l.Name, screen.Size(l.Bytes), l.Since.Format(screen.TimeLayout), l.What, may)
	}
	a.Fact("leftovers", append([]beside.Leftover{}, all...))
	a.Show(b)
	a.Sentence = "Nothing can be freed. Nothing was changed."
	if len(superfluous) > 0 {
		a.Sentence = fmt.Sprintf("%s can be freed. Nothing was changed.", screen.Size(total))
		a.Next = append([]string{"prune"}, freeing(superfluous)...)
	}
	return a, nil
}

// freeing are names as the flags that name them.
func freeing(names []string) (flags []string) {
	for _, name := range names {
		flags = append(flags, "--free", name)
	}
	return flags
}
