package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// The service passes validation commands between hosts. Its description lists the commands that it lacks, and a host
// that has them offers them with the method "validations". The same method fetches them. The service stores offers
// where LoopX does not look, so that no command is installed without a person's consent.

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

// OfferedValidations returns the commands that joined hosts have offered to this host's service and whose digests are
// in wanted.
func OfferedValidations(place authority.Place, wanted []string) (map[string]validation.Command, error) {
	var offered offeredCommands
	err := readOptionalRecord(place, offeredName, offeredSchema, &offered)
	return validation.Verified(offered.Commands, wanted), err
}

// KeepOffers adds commands to those that were offered to this host, for a restore. It installs none.
func KeepOffers(place authority.Place, commands []validation.Command) error {
	var offered offeredCommands
	if err := readRecord(place, offeredName, offeredSchema, &offered); err != nil {
		offered.Commands = nil // a damaged file is replaced, and the hosts offer again
	}
	has, order := map[string]validation.Command{}, []string{}
	for _, c := range slices.Concat(commands, offered.Commands) {
		if _, listed := has[c.Digest()]; !listed {
			has[c.Digest()], order = c, append(order, c.Digest())
		}
	}
	return writeRecord(place, offeredName, offeredCommands{header{offeredSchema, place.GoalID()}, selectCommands(has, order)})
}

// selectCommands returns the commands with the wanted digests, as many as fit in maxOffered bytes.
func selectCommands(commands map[string]validation.Command, wanted []string) []validation.Command {
	picked, left := []validation.Command{}, maxOffered
	for _, digest := range wanted {
		if c, found := commands[digest]; found && c.Size() <= min(left, validation.MaxSize) {
			picked, left = append(picked, c), left-c.Size()
		}
	}
	return picked
}

// wantedCacheEntry is the result of missingValidationDigests for one revision.
type wantedCacheEntry struct {
	revision authority.Revision
	digests  []string
}

// missingValidationDigests returns the digests of the validation commands that a head needs and the service lacks.
func (g *servedGoal) missingValidationDigests(stateFile string, head authority.Head) []string {
	g.recordsMu.Lock()
	defer g.recordsMu.Unlock()
	if known, is := g.wanted[g.place]; is && known.revision == head.Revision {
		return known.digests
	}
	needs := validation.Needs(head.Projection)
	if len(needs) > 0 { // read errors are ignored: the commands are then requested again
		installed, _ := validation.Installed(g.place, stateFile)
		offered, _ := OfferedValidations(g.place, validation.Digests(needs))
		needs = validation.Missing(validation.Missing(needs, installed), offered)
	}
	g.wanted[g.place] = wantedCacheEntry{head.Revision, validation.Digests(needs)}
	return validation.Digests(needs)
}

// exchangeValidations stores those offered commands that the Goal's Todos need, and answers with the commands that
// the host wants.
func (g *servedGoal) exchangeValidations(ctx context.Context, c caller, arguments canonical.Map) (object, error) {
	var offers []validation.Command
	var wanted []string
	if json.Unmarshal(arguments["offered"], &offers) != nil || json.Unmarshal(arguments["wanted"], &wanted) != nil {
		return nil, failedCallError("gateway_request_invalid", "the request needs the lists offered and wanted")
	}
	registration, err := g.readRegistration(c.hosts)
	if err != nil {
		return nil, err
	}
	// Read the head under the lock. With an older head, this call would drop commands that were offered for a newer one.
	g.recordsMu.Lock()
	defer g.recordsMu.Unlock()
	head, err := g.Load(ctx)
	if err != nil {
		return nil, err
	}
	needed := validation.Digests(validation.Needs(head.Projection))
	has, _ := OfferedValidations(g.place, needed) // a damaged record is replaced, and the hosts offer again
	before := len(has)
	maps.Copy(has, validation.Verified(offers, needed))
	if len(has) > before {
		delete(g.wanted, g.place)
		if err := writeRecord(g.place, offeredName, offeredCommands{header{offeredSchema, g.place.GoalID()}, selectCommands(has, needed)}); err != nil {
			g.Log.Error("cannot keep a validation command", "goal", g.place.GoalID(), "error", err)
			return nil, failedCallError("service_file_unusable", "the service cannot keep the validation command; see its log")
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

// Validations fetches the wanted commands that the service has, by digest. It fails with ErrServiceOutdated if the
// service's release cannot pass on commands.
func (c *client) Validations(ctx context.Context, wanted []string) (map[string]validation.Command, error) {
	// Check for support first: an older service would record the unknown method as a refusal in its audit trail.
	d, err := c.describe(ctx, 0)
	if err != nil {
		return nil, err
	}
	if !d.CarriesValidations {
		return nil, ErrServiceOutdated
	}
	return c.exchangeValidations(ctx, nil, wanted)
}

// offerValidations sends the service each wanted command that this host has.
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

// offerValidationsAfterCommit offers validation commands right after an agent's commit was answered. The agent's
// command may end before the next poll, and this host may then be offline for a long time.
func (s *server) offerValidationsAfterCommit(ctx context.Context, r request) {
	place, _, err := s.authorize(r)
	if err != nil || !pathname.Exists(validation.Dir(place)) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.Timeout)
	defer cancel()
	if j, err := openJoinedGoal(place); err == nil {
		d, _ := j.describe(ctx, 0)
		_ = j.offerValidations(ctx, d.WantedValidations) // the next poll tries again
	}
}
