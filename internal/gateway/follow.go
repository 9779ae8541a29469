package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

// LoopX renews a state file only after its own host's writes. Gateways do it after the others'.

const (
	followEvery  = 2 * time.Second
	agentsSchema = "loopx_migrate_service_agents_v1"
)

// errChanged: LoopX or a migration got in between, and the next round starts afresh.
var errChanged = errors.New("the Goal changed meanwhile")

// refresh renders the current head into the state file, as the project command does. It leaves
// a file alone that has Todos of its own, because it keeps no copy.
func refresh(ctx context.Context, place authority.Place, registry string, load func(context.Context) (authority.Head, error)) (err error) {
	registration, err := fence.ReadRegistry(registry, place.GoalID())
	if err != nil || registration.StateFile == "" || registration.Outside() {
		return err
	}
	selector := fence.ReadSelector(place).Text
	files, err := (&side.Goal{Place: place, Registration: registration}).LoadFiles()
	if err != nil || files.StateMissing {
		return err
	}
	head, err := load(ctx)
	if err != nil {
		return err
	}
	if _, all, err := legacy.Shows(files.State, head.Projection); err != nil || all {
		return err
	}
	if len(legacy.Unknown(files.State, head.Projection)) > 0 {
		return errors.New("it has Todos that the Goal lacks; see loopx-migrate project")
	}
	shown, err := legacy.Display(files.State, head.Projection, head.Revision, files.Declarations())
	if err != nil || !shown.Changed {
		return err
	}
	held, err := fence.Lock(ctx, place, fence.LockRequest{StateFile: registration.StateFile, Wait: lockWait, Operation: "loopx-migrate gateway"})
	if err != nil {
		return errChanged
	}
	defer func() { err = errors.Join(err, held.Release()) }()
	// After a rollback to Markdown files this file is the authority.
	if now, err := system.ReadFile(registration.StateFile); err != nil || !bytes.Equal(now, files.State) ||
		!bytes.Equal(fence.ReadSelector(place).Text, selector) || fence.ReadWriterFence(place).State != fence.WriterFenceEngaged {
		return errChanged
	}
	return side.PutFile(registration.StateFile, shown.State)
}

// report logs why a state file does not follow, once for each cause.
func (s *server) report(said map[authority.Place]string, place authority.Place, err error) {
	if err == nil {
		delete(said, place)
	} else if _, reason := authority.ReasonOf(err); reason != errFrozen.Reason && !errors.Is(err, errChanged) && said[place] != err.Error() {
		said[place] = err.Error()
		s.Log.Warn("the state file does not follow other hosts", "goal", place.GoalID(), "reason", hold.FirstLine(err))
	}
}

func (s *server) wake() {
	select {
	case s.committed <- struct{}{}:
	default:
	}
}

// followServed keeps the serving host's state files current.
func (s *server) followServed(ctx context.Context) {
	said := map[authority.Place]string{}
	for _, place := range goalsWith(s.Root, hostsName) {
		s.served(place).behind.Store(true) // an earlier run may have been killed after a commit
	}
	for ctx.Err() == nil {
		select {
		case <-s.committed:
		case <-time.After(followEvery):
		case <-ctx.Done():
		}
		for _, entry := range s.goals.Range {
			if g := entry.(*served); g.behind.Swap(false) {
				hosts, err := LoadHosts(g.place)
				if err == nil {
					limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.Timeout)
					err = refresh(limited, g.place, hosts.Registry, g.Load)
					cancel()
				}
				if s.report(said, g.place, err); err != nil {
					g.behind.Store(true)
				}
			}
		}
	}
}

// followJoined keeps the state files of joined Goals current, and notes the service's list of agents.
func (s *server) followJoined(ctx context.Context) {
	said, shown := map[authority.Place]string{}, map[authority.Place]authority.Revision{}
	every(ctx, followEvery, func() {
		for root := range s.roots.Range {
			for _, place := range JoinedGoals(root.(string)) {
				revision, err := followOnce(ctx, place, shown[place])
				if shown[place] = revision; ctx.Err() == nil {
					s.report(said, place, err)
				}
			}
		}
	})
}

// followOnce returns the revision that the state file is known to show.
func followOnce(ctx context.Context, place authority.Place, shown authority.Revision) (authority.Revision, error) {
	link, err := linkOf(place)
	selected := fence.ReadSelector(place).Selection
	if err != nil || selected == nil {
		return "", err
	}
	c := joinedClient(place, *selected)
	d, err := c.describe(ctx, 0)
	if err == nil && !slices.Equal(d.Agents, ListedAgents(place)) {
		err = writeRecord(place, agentsName, agentList{header{agentsSchema, place.GoalID()}, d.Agents})
	}
	if err == nil && d.Glance.End.Revision != shown {
		err = refresh(ctx, place, link.Registry, c.Load)
	}
	if err != nil {
		return "", err
	}
	return d.Glance.End.Revision, nil
}

// Follow brings the state file of a joined Goal up to date once.
func Follow(ctx context.Context, place authority.Place) error {
	_, err := followOnce(ctx, place, "")
	return err
}

type agentList struct {
	header
	Agents []string `json:"agents"`
}

// ListedAgents is the service's list of agents as a gateway of this host saw it last.
func ListedAgents(place authority.Place) []string {
	var list agentList
	_ = readRecord(place, agentsName, agentsSchema, &list) // a gateway writes it again
	return list.Agents
}

// objectiveOf reads the objective from a state file's front matter, where LoopX writes it as a JSON string.
func objectiveOf(stateFile string) (objective string) {
	state, _ := system.ReadFile(stateFile) // a joining host then gets LoopX's default
	found := regexp.MustCompile(`(?m)^objective: *(.*?)\r?$`).FindSubmatch(state)
	if found != nil && json.Unmarshal(found[1], &objective) != nil {
		return string(found[1])
	}
	return objective
}
