package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/plain"
)

func (e *env) hookCommand() *cli.Command {
	return &cli.Command{
		Name: "hook", Usage: "let plain loopx work on shared Goals and on PostgreSQL",
		Description: "It adds one file to LoopX's site-packages and four to your home folder; the\n" +
			"preview names them. LoopX then starts a gateway when it needs one. Database\n" +
			"passwords come from ~/.pgpass, and --postgres sets the URL for all Goals.\n" +
			"LoopX does not support this hook.",
		Flags:  append([]cli.Flag{&cli.BoolFlag{Name: "remove", Usage: "remove the hook from every LoopX that has it"}}, executeFlags()...),
		Action: e.newMutatingAction(e.hook),
	}
}

func (e *env) hook(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	remove := c.Bool("remove")
	plan, title, err := e.planHook(ctx, g, remove)
	if err != nil {
		return nil, err
	}
	if len(plan.Write)+len(plan.Remove) == 0 {
		a := &answer.Answer{Status: "nothing_to_do", Sentence: "The hook is not installed. Nothing was changed."}
		if remove {
			return a, nil
		}
		if err := probeHook(ctx, g); err != nil {
			return nil, err
		}
		a.Sentence = "The hook is installed already. Nothing was changed."
		e.showHookLogin(ctx, g, a)
		return a, nil
	}
	digest := "sha256:" + plan.Digest().String()
	a := &answer.Answer{Status: answer.Preview, Sentence: "This was a preview. Nothing was changed."}
	a.Fact("operation_id", r.OperationID, "plan_digest", digest, "files", append(plan.Write, plan.Remove...))
	switch {
	case !r.Execute:
		a.Show(e.hookTable(title, plan))
		a.Next = []string{"hook"}
		if remove {
			a.Next = append(a.Next, "--remove")
		}
		a.Next = append(a.Next, "--operation-id", r.OperationID, "--plan-digest", digest, "--execute")
		return a, nil
	case r.PlanDigest != digest:
		return nil, hold.Refuse(hold.KindConflict, "plan_changed", "the plan is now %s, not the one that was previewed", digest)
	}
	if err := plan.Apply(); err != nil {
		return nil, err
	}
	a.Status, a.Sentence = answer.Done, "The hook is removed. Shared Goals need loopx-migrate exec again. Restart a LoopX dashboard that is running: it keeps its access until then."
	if remove {
		return a, nil
	}
	if err := probeHook(ctx, g); err != nil {
		return &answer.Answer{Effect: "The files were written; hook --remove removes them. exec works without them."}, err
	}
	a.Sentence = "The hook is installed, and LoopX loads it. Restart a LoopX dashboard that is running."
	e.showHookLogin(ctx, g, a)
	return a, nil
}

func probeHook(ctx context.Context, g globals) error {
	if err := plain.Probe(ctx, g.installation); err != nil {
		return hold.Refuse(hold.KindUnproved, "loopx_hook_mismatch", "LoopX does not load the hook: %s; use exec", err)
	}
	return nil
}
