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
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/decisions"
)

// ErrServiceOutdated says that the service runs release 0.4, which sends only the list of agents.
var ErrServiceOutdated = errors.New("the service runs an older release")

// fetchLimit keeps a sleeping service from holding up a command for long.
const fetchLimit = 5 * time.Second

// joinedGoal is a Goal of this host that a service holds.
type joinedGoal struct {
	*client
	host decisions.Host
}

func openJoined(place authority.Place) (joinedGoal, error) {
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

// TakeNotices returns a line for each local change to a joined Goal that was undone since a command last asked.
func TakeNotices(ctx context.Context, place authority.Place) []string {
	return decisionsHost(place).TakeNotices(ctx)
}

// fetchDecisions asks for the owner's decisions. They are sent only if this host has others.
func (j joinedGoal) fetchDecisions(ctx context.Context, joining bool) (Description, decisions.Update, error) {
	known := j.host.Known()
	request := j.newRequest("describe").text(argKnown, known)
	if joining {
		request = request.raw(argJoining, []byte("true"))
	}
	d, err := j.askDescribe(ctx, request)
	return d, decisions.Update{Known: known, Digest: d.DecisionsDigest, Set: d.Decisions, InitialProse: d.InitialProse, ServingHost: d.Glance.LeadName}, err
}

// fetchResult is the service's answer after this host has asked it to add its new agents.
type fetchResult struct {
	Description
	update decisions.Update
	// registerErr is why the service could not be asked. The decisions are installed all the same.
	registerErr error
}

// registerAndFetchDecisions is fetchDecisions for a host that is about to install them.
func (j joinedGoal) registerAndFetchDecisions(ctx context.Context, joining bool) (f fetchResult, err error) {
	if f.Description, f.update, err = j.fetchDecisions(ctx, joining); err != nil || f.update.Digest == "" {
		return f, err
	}
	agents := j.host.NewAgents(f.update)
	if len(agents) == 0 {
		return f, nil
	}
	refused, err := j.registerAgents(ctx, f.Description, agents)
	if f.registerErr = err; err == nil && len(refused) < len(agents) {
		if d, update, err := j.fetchDecisions(ctx, joining); err == nil && update.Digest != "" { // otherwise the next round brings the longer list
			f.Description, f.update = d, update
		}
	}
	f.update.Refused = refused
	return f, nil
}

// installDecisions puts the owner's decisions in force. The description is valid if it has a revision, also with an error.
func (j joinedGoal) installDecisions(ctx context.Context, joining bool) (d Description, err error) {
	var f fetchResult
	for range 3 {
		if f, err = j.registerAndFetchDecisions(ctx, joining); err != nil {
			return Description{}, err
		}
		if f.update.Digest == "" {
			return f.Description, j.followAgents(ctx, f.Description)
		}
		if err = j.host.Install(ctx, f.update); !errors.Is(err, decisions.ErrSuperseded) {
			break
		}
	}
	return f.Description, cmp.Or(err, f.registerErr)
}

// FollowDecisions puts the owner's decisions in force for those of the named Goals that a runtime root has
// joined; an empty name stands for all. LoopX reads them from local files before it opens a store, so whoever
// starts LoopX calls this first. It returns what the command has to warn of: the local changes that were undone,
// agents that are not registered, and each Goal that may be out of date, on which confirmTurn may then refuse a turn.
func FollowDecisions(ctx context.Context, root string, goals ...string) (warnings []error) {
	ctx, cancel := context.WithTimeout(ctx, fetchLimit)
	defer cancel()
	// join runs LoopX, whose hook calls this. The first installation is join's, which also brings the local sections.
	places := slices.DeleteFunc(JoinedGoals(root), func(place authority.Place) bool {
		return !slices.Contains(goals, "") && !slices.Contains(goals, place.GoalID()) || isJoiningOrLeaving(place)
	})
	results := make([]error, len(places))
	var running sync.WaitGroup
	for i, place := range places {
		running.Go(func() {
			j, err := openJoined(place)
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

// CompareDecisions reports how this host differs from the owner's decisions, or fails with ErrServiceOutdated. It writes nothing.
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

// Explain words an error of this package for people, without its reason code.
func Explain(err error) string {
	if answer, is := errors.AsType[*authority.Error](err); is && answer.Detail != "" {
		return answer.Detail
	}
	if refusal, is := errors.AsType[*hold.Refusal](err); is {
		return refusal.Sentence
	}
	return hold.FirstLine(err)
}
