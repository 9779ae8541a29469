package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/validation"
)

// The service carries validation commands between hosts. It names those that it lacks in its
// description, and a host that has them offers them with the method "validations". The same method
// fetches them. The service keeps offers where LoopX does not look, so no host installs one by itself.

const (
	offeredName   = "offered.json" // on the serving host
	offeredSchema = "loopx_migrate_service_offered_v1"
	// maxOffered bounds the bytes that the service keeps for a Goal, and those of one call.
	maxOffered = 4 << 20
)

type offeredCommands struct {
	header
	Commands []validation.Command `json:"commands"`
}

// OfferedValidations returns the commands that joined hosts have offered to this host's service, as far as they are wanted.
func OfferedValidations(place authority.Place, wanted []string) (map[string]validation.Command, error) {
	var offered offeredCommands
	err := readRecord(place, offeredName, offeredSchema, &offered)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return validation.Verified(offered.Commands, wanted), err
}

// KeepOffers adds commands to those that were offered to this host, for a restore. It installs none.
func KeepOffers(place authority.Place, commands []validation.Command) error {
	var offered offeredCommands
	if err := readRecord(place, offeredName, offeredSchema, &offered); err != nil {
		offered.Commands = nil // as in exchangeValidations
	}
	has, order := map[string]validation.Command{}, []string{}
	for _, c := range slices.Concat(commands, offered.Commands) {
		if _, listed := has[c.Digest()]; !listed {
			has[c.Digest()], order = c, append(order, c.Digest())
		}
	}
	return writeRecord(place, offeredName, offeredCommands{header{offeredSchema, place.GoalID()}, selectCommands(has, order)})
}

// selectCommands returns the wanted ones of some commands, within maxOffered.
func selectCommands(commands map[string]validation.Command, wanted []string) []validation.Command {
	picked, left := []validation.Command{}, maxOffered
	for _, digest := range wanted {
		if c, found := commands[digest]; found && c.Size() <= min(left, validation.MaxSize) {
			picked, left = append(picked, c), left-c.Size()
		}
	}
	return picked
}

// wantedCacheEntry is the result of wantedValidations for one revision.
type wantedCacheEntry struct {
	revision authority.Revision
	digests  []string
}

// wantedValidations lists the commands of a head that the service cannot pass on.
func (g *servedGoal) wantedValidations(stateFile string, head authority.Head) []string {
	g.recordsMu.Lock()
	defer g.recordsMu.Unlock()
	if known, is := g.wanted[g.place]; is && known.revision == head.Revision {
		return known.digests
	}
	needs := validation.Needs(head.Projection)
	if len(needs) > 0 { // what cannot be read is asked for again
		installed, _ := validation.Installed(g.place, stateFile)
		offered, _ := OfferedValidations(g.place, validation.Digests(needs))
		needs = validation.Missing(validation.Missing(needs, installed), offered)
	}
	g.wanted[g.place] = wantedCacheEntry{head.Revision, validation.Digests(needs)}
	return validation.Digests(needs)
}

// exchangeValidations keeps the offered commands that Todos of the Goal have, and answers with the wanted ones.
func (g *servedGoal) exchangeValidations(ctx context.Context, c caller, arguments canonical.Map) (object, error) {
	var offers []validation.Command
	var wanted []string
	if json.Unmarshal(arguments["offered"], &offers) != nil || json.Unmarshal(arguments["wanted"], &wanted) != nil {
		return nil, refuse("gateway_request_invalid", "the request needs the lists offered and wanted")
	}
	registration, err := g.readRegistration(c.hosts)
	if err != nil {
		return nil, err
	}
	// The head is read under the lock, or an older one would drop what was offered for a newer one.
	g.recordsMu.Lock()
	defer g.recordsMu.Unlock()
	head, err := g.Load(ctx)
	if err != nil {
		return nil, err
	}
	needed := validation.Digests(validation.Needs(head.Projection))
	has, _ := OfferedValidations(g.place, needed) // a damaged record is replaced, and the hosts offer again
	before := len(has)
	if maps.Copy(has, validation.Verified(offers, needed)); len(has) > before {
		delete(g.wanted, g.place)
		if err := writeRecord(g.place, offeredName, offeredCommands{header{offeredSchema, g.place.GoalID()}, selectCommands(has, needed)}); err != nil {
			g.Log.Error("cannot keep a validation command", "goal", g.place.GoalID(), "error", err)
			return nil, refuse("service_file_unusable", "the service cannot keep the validation command; see its log")
		}
	}
	if len(wanted) > 0 {
		installed, err := validation.Installed(g.place, registration.StateFile)
		if err != nil {
			return nil, err
		}
		maps.Copy(has, installed)
	}
	text, err := json.Marshal(selectCommands(has, slices.DeleteFunc(needed, func(digest string) bool { return !slices.Contains(wanted, digest) })))
	return newReply("validations").raw("commands", text), err
}

func (c *client) exchangeValidations(ctx context.Context, offered []validation.Command, wanted []string) (map[string]validation.Command, error) {
	offers, errOffers := json.Marshal(offered)
	wants, errWants := json.Marshal(wanted)
	if err := errors.Join(errOffers, errWants); err != nil {
		return nil, err
	}
	answer, err := c.call(ctx, c.newRequest("validations").raw("offered", offers).raw("wanted", wants), "validations")
	if err != nil {
		return nil, err
	}
	var commands []validation.Command
	err = json.Unmarshal(answer["commands"], &commands)
	return validation.Verified(commands, wanted), err
}

// Validations fetches the wanted commands that the service has, by digest. It fails with ErrServiceOutdated if it carries none.
func (c *client) Validations(ctx context.Context, wanted []string) (map[string]validation.Command, error) {
	// An older service would record the method as a refusal of this host.
	d, err := c.describe(ctx, 0)
	if err != nil {
		return nil, err
	}
	if !d.CarriesValidations {
		return nil, ErrServiceOutdated
	}
	return c.exchangeValidations(ctx, nil, wanted)
}

// offerValidations sends the service those of its wanted commands that this host has.
func (j joinedGoal) offerValidations(ctx context.Context, wanted []string) error {
	if len(wanted) == 0 {
		return nil
	}
	registration, err := fence.ReadRegistry(j.host.Registry, j.GoalID())
	if err != nil {
		return err
	}
	installed, err := validation.Installed(j.host.Place, registration.StateFile)
	if offers := selectCommands(installed, wanted); len(offers) > 0 {
		_, err = j.exchangeValidations(ctx, offers, nil)
	}
	return err
}

// offerAfterCommit runs when an agent has the answer to a commit. The command that made it may end
// before the next round of following, and this host may then be away for long.
func (s *server) offerAfterCommit(ctx context.Context, r request) {
	place, _, err := s.authorize(r)
	if err != nil || !pathname.Exists(validation.Dir(place)) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.Timeout)
	defer cancel()
	if j, err := openJoined(place); err == nil {
		d, _ := j.describe(ctx, 0)
		_ = j.offerValidations(ctx, d.WantedValidations) // the next round tries again
	}
}
