package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
)

// ErrServiceOutdated says that the service runs release 0.4, which sends only the list of agents.
var ErrServiceOutdated = errors.New("the service runs an older release")

// fetchLimit bounds how long an unresponsive service can delay a command.
const fetchLimit = 5 * time.Second

// joinedGoal is a Goal that this host has joined: a client of its service, and the host's local files.
type joinedGoal struct {
	*client
	host decisions.Host
}

func openJoinedGoal(place authority.Place) (joinedGoal, error) {
	link, err := loadJoinedLink(place)
	if err != nil {
		return joinedGoal{}, err
	}
	selected := fence.ReadSelector(place).Selection
	if selected == nil || selected.TenantID != ServiceTenant {
		return joinedGoal{}, errChanged
	}
	host := decisionsHost(place)
	host.Registry = link.Registry
	return joinedGoal{joinedClient(place, *selected), host}, nil
}

func decisionsHost(place authority.Place) decisions.Host {
	return decisions.Host{Place: place, Dir: filepath.Dir(LinkPath(place)), Stamp: LinkPath(place)}
}

// TakeNotices returns a message for each local change to a joined Goal that was undone since the previous call.
func TakeNotices(ctx context.Context, place authority.Place) []string {
	return decisionsHost(place).TakeNotices(ctx)
}

// fetchDecisions asks the service for the owner's decisions. They are sent only if they differ from this host's copy.
func (j joinedGoal) fetchDecisions(ctx context.Context, joining bool) (Description, decisions.Update, error) {
	known := j.host.Known()
	request := j.newRequest("describe").text(argKnown, known)
	if joining {
		request = request.raw(argJoining, []byte("true"))
	}
	d, err := j.sendDescribeRequest(ctx, request)
	return d, decisions.Update{Known: known, Digest: d.DecisionsDigest, Set: d.Decisions, InitialProse: d.InitialProse, ServingHost: d.Glance.LeadName}, err
}

// fetchResult is the result of registerAndFetchDecisions.
type fetchResult struct {
	Description
	update decisions.Update
	// registerErr is why this host's new agents could not be registered. The decisions are installed anyway.
	registerErr error
}

// registerAndFetchDecisions fetches the owner's decisions, and asks the service to register this host's new agents.
// Use it before installing the decisions.
func (j joinedGoal) registerAndFetchDecisions(ctx context.Context, joining bool) (f fetchResult, err error) {
	if f.Description, f.update, err = j.fetchDecisions(ctx, joining); err != nil || f.update.Digest == "" {
		return f, err
	}
	agents := j.host.NewAgents(f.update)
	if len(agents) == 0 {
		return f, nil
	}
	refused, err := j.registerAgents(ctx, f.Description, agents)
	f.registerErr = err
	if err == nil && len(refused) < len(agents) {
		// If this fetch fails, the next poll brings the updated list of agents.
		if d, update, err := j.fetchDecisions(ctx, joining); err == nil && update.Digest != "" {
			f.Description, f.update = d, update
		}
	}
	f.update.Refused = refused
	return f, nil
}

// installDecisions fetches the owner's decisions and installs them on this host. The description is valid if it has a
// revision, even when an error is returned.
func (j joinedGoal) installDecisions(ctx context.Context, joining bool) (d Description, err error) {
	var f fetchResult
	for range 3 {
		if f, err = j.registerAndFetchDecisions(ctx, joining); err != nil {
			return Description{}, err
		}
		if f.update.Digest == "" {
			return f.Description, j.installAgentList(ctx, f.Description)
		}
		if err = j.host.Install(ctx, f.update); !errors.Is(err, decisions.ErrSuperseded) {
			break
		}
	}
	return f.Description, cmp.Or(err, f.registerErr)
}

// FollowDecisions installs the owner's decisions for each of the named Goals that the runtime root has joined; an
// empty name stands for all. LoopX reads the decisions from local files before it opens a store, so call this before
// starting LoopX.
//
// It returns warnings for the user: local changes that were undone, agents that are not registered, and Goals whose
// decisions may be out of date, for which confirmAgentTurn may refuse an agent's turn.
func FollowDecisions(ctx context.Context, root string, goals ...string) (warnings []error) {
	ctx, cancel := context.WithTimeout(ctx, fetchLimit)
	defer cancel()
	// Skip a Goal during a join. The join runs LoopX, whose hook calls this function, but the join itself must make
	// the first installation, which also brings the state file's local sections.
	places := slices.DeleteFunc(JoinedGoals(root), func(place authority.Place) bool {
		return !slices.Contains(goals, "") && !slices.Contains(goals, place.GoalID()) || isJoiningOrLeaving(place)
	})
	results := make([]error, len(places))
	var running sync.WaitGroup
	for i, place := range places {
		running.Go(func() {
			j, err := openJoinedGoal(place)
			if err == nil {
				_, err = j.installDecisions(ctx, false)
				awaitNextSecond(j.host)
			}
			results[i] = err
		})
	}
	running.Wait()
	for i, err := range results {
		for _, line := range TakeNotices(ctx, places[i]) {
			warnings = append(warnings, errors.New(line))
		}
		if _, is := errors.AsType[*unregisteredError](err); is {
			warnings = append(warnings, fmt.Errorf("for the Goal %s, %w", places[i].GoalID(), err))
		} else if _, reason := authority.ReasonOf(err); err != nil && reason != errFrozen.Reason {
			warnings = append(warnings, fmt.Errorf("the owner's decisions on %s may not be in force here: %s", places[i].GoalID(), Explain(err)))
		}
	}
	return warnings
}

// CompareDecisions reports how this host's files differ from the owner's decisions, and writes nothing. With a
// service of release 0.4 it fails with ErrServiceOutdated.
func CompareDecisions(ctx context.Context, place authority.Place) (report decisions.Report, err error) {
	fetchOnly := func(j joinedGoal, ctx context.Context, joining bool) (f fetchResult, err error) {
		f.Description, f.update, err = j.fetchDecisions(ctx, joining)
		return f, err
	}
	err = withDecisions(ctx, place, fetchOnly, func(h decisions.Host, u decisions.Update) (err error) {
		report, err = h.Compare(ctx, u)
		return err
	})
	return report, err
}

// Explain returns an error of this package as a message for users, without its reason code.
func Explain(err error) string {
	if answer, is := errors.AsType[*authority.Error](err); is && answer.Detail != "" {
		return answer.Detail
	}
	return decisions.Explain(err)
}
