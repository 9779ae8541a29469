// Package sharing sets a Goal up for the service: invite and revoke on the serving host, join on the others.
package sharing

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// LoopX is the user's own installation. Its commands change the registry, exactly as if the user had typed them.
type LoopX struct {
	Program string // empty for loopx on PATH
	Timeout time.Duration
}

func (l LoopX) program() string { return cmp.Or(l.Program, "loopx") }

type reply struct {
	OK          bool   `json:"ok"`
	Error       any    `json:"error"`
	Registry    string `json:"registry"`
	RuntimeRoot string `json:"runtime_root"`
}

// run runs a command in a project. An empty registry or root is LoopX's default.
func (l LoopX) run(ctx context.Context, project, registry, root string, words ...string) (r reply, err error) {
	args := []string{"--format=json"}
	if registry != "" {
		args = append(args, "--registry="+registry)
	}
	if root != "" {
		args = append(args, "--runtime-root="+root)
	}
	limited, cancel := context.WithTimeout(ctx, l.Timeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(limited, l.program(), append(args, words...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = project, &stdout, &stderr, time.Second
	cmd.Stdin = strings.NewReader("") // under Wine, Python does not start on the null device
	err = cmd.Run()
	if json.Unmarshal(stdout.Bytes(), &r) == nil && r.OK || ctx.Err() != nil {
		return r, ctx.Err()
	}
	why, _ := r.Error.(string)
	if limited.Err() != nil {
		why = "it did not end within " + l.Timeout.String() + " (--loopx-timeout)"
	}
	if complaint := strings.TrimSpace(stderr.String()); why == "" && complaint != "" {
		why = complaint[strings.LastIndexByte(complaint, '\n')+1:]
	} else if why == "" && err != nil {
		why = err.Error()
	}
	return r, hold.Refuse(hold.KindRefused, "loopx_command_failed", "loopx %s failed: %s", words[0], cmp.Or(why, "it gave no answer"))
}

// CheckAgents refuses ids that LoopX would refuse or respell.
func CheckAgents(agents []string) error {
	for _, agent := range agents {
		if !regexp.MustCompile(`^[a-z][a-z0-9_.:@-]{0,79}$`).MatchString(agent) {
			return hold.Refuse(hold.KindUsage, "flag_value", "%q is not an agent id: use lower-case letters, digits and _.:@-, beginning with a letter", agent)
		}
	}
	return nil
}

// register adds the agents that a Goal's registry lacks.
func (l LoopX) register(ctx context.Context, place authority.Place, registry string, agents []string) error {
	registration, err := fence.ReadRegistry(registry, place.GoalID())
	if err != nil {
		return err
	}
	all := slices.Clone(registration.Agents)
	for _, agent := range agents {
		if !slices.Contains(all, agent) {
			all = append(all, agent)
		}
	}
	if len(all) == len(registration.Agents) {
		return nil
	}
	if loopx.Owner(place.Root()) != nil {
		return hold.Refuse(hold.KindRefused, "loopx_command_failed", "LoopX has to register agents, and would leave files of root in another user's Goal; run this command as that user")
	}
	words := []string{"configure-goal", "--goal-id=" + place.GoalID(), "--execute"} // the list replaces the old one
	for _, agent := range all {
		words = append(words, "--registered-agent="+agent)
	}
	_, err = l.run(ctx, registration.Project, registry, place.Root(), words...)
	return err
}

// SyncAgents registers, for each joined Goal of a runtime root, the agents that the service was
// last seen to list. It does not use the network, and starts LoopX only if one is missing.
func (l LoopX) SyncAgents(ctx context.Context, root string) (err error) {
	for _, place := range gateway.JoinedGoals(root) {
		if link, unusable := gateway.LoadLink(place); unusable == nil {
			err = errors.Join(err, l.register(ctx, place, link.Registry, gateway.ListedAgents(place)))
		}
	}
	return err
}

// KeepAgents calls SyncAgents until ctx ends, less often after a failure.
func (l LoopX) KeepAgents(ctx context.Context, root string, failed func(error)) {
	for pause := time.Duration(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		pause = 2 * time.Second
		if err := l.SyncAgents(ctx, root); err != nil && ctx.Err() == nil {
			failed(err)
			pause = 10 * time.Minute
		}
	}
}

// plain turns a gateway's answer into a refusal that says it in the gateway's words.
func plain(err error) error {
	answer, is := errors.AsType[*authority.Error](err)
	if !is {
		return err
	}
	refusal := hold.AsRefusal(err)
	refusal.Sentence, refusal.Err = cmp.Or(answer.Detail, refusal.Sentence), answer.Err
	if answer.Reason == "goal_frozen" {
		refusal.Kind = hold.KindUnproved
	}
	return refusal
}
