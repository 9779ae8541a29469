package transfer

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/google/uuid"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/parts"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
	"github.com/loopx-project/loopx-migrate/side"
)

// LoopX keeps what the user told an agent to remember in a journal of its own, whose folder and
// every head name the state file's absolute path. So a restore cannot copy it: it commits each
// record again to the journal of the new path. See LoopX's capabilities/agent_preferences.ts.
const (
	preferencesID     = "preferences"
	preferencesSchema = "agent_preferences_v1"
	// LoopX refuses a journal with more records.
	maxPreferences = 64
)

// preferences is the head of such a journal.
type preferences struct {
	revision authority.Revision // empty without a journal
	agent    string
	records  []canonical.Map
}

func (p preferences) index(key string) int {
	return slices.IndexFunc(p.records, func(r canonical.Map) bool { return r.Text("key") == key })
}

func preferencesIn(dir string, access side.Access) side.Ref {
	return side.Ref{Kind: authority.KindFile, Goal: preferencesID, Access: access, IdentityFile: filepath.Join(dir, "store-identity"),
		Path: filepath.Join(dir, "authority-store-"+authority.GoalHash16(preferencesID)+".json")}
}

func loadPreferences(ctx context.Context, stores side.Stores, dir string) (p preferences, err error) {
	head, err := side.Ask(ctx, stores, preferencesIn(dir, side.AccessUntouched), side.History.Load)
	if errors.Is(err, authority.ErrMissing) {
		return p, nil
	} else if err != nil {
		return p, err
	}
	if schema := canonical.Text(canonical.Member(head.Projection, "schema_version")); schema != preferencesSchema {
		return p, errors.New("their format is unknown")
	}
	p.revision, p.agent = head.Revision, canonical.Text(canonical.Member(canonical.Member(head.Projection, "scope"), "agent_id"))
	for text := range canonical.Elements(canonical.Member(head.Projection, "records")) {
		p.records = append(p.records, canonical.MapOf(text))
	}
	return p, nil
}

// scopeOf returns the scope of an agent's journal on this host, and its folder.
func scopeOf(place authority.Place, entry registry.Object, stateFile, agent string) (scope []byte, dir string) {
	fields := canonical.Map{"goal_instance_id": []byte("null")}
	if instance := entry.Text("goal_instance_id"); instance != "" {
		fields.SetText("goal_instance_id", instance)
	}
	fields.SetText("agent_id", agent)
	fields.SetText("goal_id", place.GoalID())
	fields.SetText("goal_state_ref", pathname.Resolve(stateFile, ""))
	scope = fields.Spell()
	return scope, filepath.Join(place.Root(), parts.Preferences.Path(place.GoalID()), authority.DigestOf(scope).String())
}

// chooseInstructions judges the remembered instructions of each agent, key by key.
func (x *restore) chooseInstructions(ctx context.Context) error {
	staged := x.stage.Path(parts.Preferences)
	folders, err := os.ReadDir(staged)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, folder := range folders {
		theirs, err := loadPreferences(ctx, x.f.Stores, filepath.Join(staged, folder.Name()))
		var here preferences
		if err == nil {
			_, dir := scopeOf(x.f.Place, x.finalEntry(), x.stateFile, theirs.agent)
			here, err = loadPreferences(ctx, x.f.Stores, dir)
		}
		if err == nil {
			x.mergeInstructions(here, theirs)
		} else { // they are advice to agents, and must not keep the Goal from coming back
			x.note("Warning", "the restore leaves out an agent's "+parts.Preferences.Name+", which cannot be read: "+hold.FirstLine(err))
		}
	}
	return ctx.Err()
}

func (x *restore) mergeInstructions(here, theirs preferences) {
	spelled := func(r canonical.Map) []string {
		return []string{theirs.agent + ", " + r.Text("key") + " (" + r.Text("state") + "): " + r.Text("statement")}
	}
	room := maxPreferences - len(here.records)
	for _, r := range theirs.records {
		o, d := missing, difference{}
		if i := here.index(r.Text("key")); i >= 0 {
			a := newerThanBackup
			if here.records[i].Text("recorded_at") < r.Text("recorded_at") { // LoopX writes them in UTC, with equal digits
				a = olderThanBackup
			}
			d = diff(spelled(here.records[i]), spelled(r))
			o = decide(d, a, x.isHandOver())
		} else if room--; room < 0 {
			x.note("Warning", "the restore leaves out an instruction for which LoopX has no room: "+spelled(r)[0])
			continue
		}
		if x.found(parts.Preferences.Name, o, d) {
			x.instructions = append(x.instructions, record.Instruction{Agent: theirs.agent, Record: string(r.Spell())})
		}
	}
}

// instructions commits the chosen instructions. One that they replace stays in the journal's history.
func (in installation) instructions(ctx context.Context) error {
	entry, _ := registry.ParseObject([]byte(in.open.Entry)) // it was parsed before it was recorded
	for _, instruction := range in.open.Instructions {
		scope, dir := scopeOf(in.f.Place, entry, in.open.StateFile, instruction.Agent)
		if err := in.remember(ctx, scope, dir, canonical.MapOf([]byte(instruction.Record))); err != nil {
			return err
		}
	}
	return nil
}

func (in installation) remember(ctx context.Context, scope []byte, dir string, r canonical.Map) error {
	ref := preferencesIn(dir, side.AccessCreate)
	if !pathname.Exists(ref.IdentityFile) {
		ref.Identity = side.MintIdentity(authority.KindFile, preferencesID, uuid.NewString())
		if err := errors.Join(atomicfile.MkdirAll(dir, 0o700), in.f.Stores.AdoptIdentity(ref)); err != nil {
			return err
		}
	}
	now, err := loadPreferences(ctx, in.f.Stores, dir)
	if err != nil {
		return err
	}
	records := make([][]byte, 0, len(now.records)+1)
	for _, other := range now.records {
		records = append(records, other.Spell())
	}
	switch i := now.index(r.Text("key")); {
	case i < 0:
		records = append(records, r.Spell())
	case slices.Equal(records[i], r.Spell()): // an interrupted run has committed it
		return nil
	default:
		records[i] = r.Spell()
	}
	head, event := canonical.Map{"scope": scope, "records": canonical.List(records...)}, canonical.MapOf(r.Spell())
	head.SetText("schema_version", preferencesSchema)
	event.SetText("schema_version", "agent_preference_changed_v1")
	// The original operation's receipt hashes the old scope, so its id is not used again.
	operation := in.open.ID + ":" + authority.DigestOf(r.Spell()).String()[:16]
	receipt := canonical.Map{}
	receipt.SetText("operation_id", operation)
	return in.f.Goal().With(ctx, ref, func(journal side.History) error {
		_, err := journal.Commit(ctx, authority.CommitRequest{Expected: now.revision, OperationID: operation,
			Events: canonical.List(event.Spell()), Projection: head.Spell(), Receipts: canonical.List(receipt.Spell())})
		return err
	})
}
