package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"uuid"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// LoopX keeps what the user told an agent to remember in a separate journal. The journal's folder name and every
// head depend on the state file's absolute path, so a restore cannot copy the journal. It commits each record
// again to the journal for the new path. See LoopX's capabilities/agent_preferences.ts.
const (
	preferencesID     = "preferences"
	preferencesSchema = "agent_preferences_v1"
	// LoopX refuses a journal with more records.
	maxPreferences = 64
)

// preferences is the head of one agent's journal of remembered instructions.
type preferences struct {
	revision authority.Revision // empty without a journal
	agent    string
	records  []canonical.Map
}

func (p preferences) index(key string) int {
	return slices.IndexFunc(p.records, func(r canonical.Map) bool { return r.Text("key") == key })
}

func preferencesRef(dir string, access driver.Access) driver.Ref {
	return driver.Ref{Kind: authority.KindFile, Goal: preferencesID, Access: access, IdentityFile: filepath.Join(dir, "store-identity"),
		Path: filepath.Join(dir, "authority-store-"+authority.GoalHash16(preferencesID)+".json")}
}

func loadPreferences(ctx context.Context, stores driver.Drivers, dir string) (p preferences, err error) {
	head, err := storeops.Query(ctx, stores, preferencesRef(dir, driver.AccessReadOnly), authority.History.Load)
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

// preferencesScope returns the scope of an agent's journal on this host, and its folder.
func preferencesScope(place authority.Place, entry registry.Object, stateFile, agent string) (scope []byte, dir string) {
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

// instructionsFolder begins the name of an instruction in --take and in the quarantine.
const instructionsFolder = "instructions"

// instructionName returns an instruction's name in --take and in the quarantine. The name is a safe path for any
// agent and key.
func instructionName(agent string, r canonical.Map) string {
	const longest = 100
	name := agent + "." + r.Text("key")
	if safe := unportableChars.ReplaceAllString(name, "_"); safe != name || len(name) > longest || strings.Contains(agent, ".") {
		name = strings.ToValidUTF8(safe[:min(len(safe), longest)], "") + "-" + authority.DigestOf([]byte(agent + "\n" + r.Text("key"))).String()[:8]
	}
	return instructionsFolder + "/" + name
}

func instructionJSON(agent string, r canonical.Map) []byte {
	text, _ := json.Marshal(transferlog.Instruction{Agent: agent, Record: string(r.Spell())}) // strings always encode
	return text
}

// readIncomingInstructions reads the backup's instructions by agent, including those that --take requests from a
// quarantine.
func (x *restore) readIncomingInstructions(ctx context.Context) (byAgent map[string]preferences, complete bool, err error) {
	staged := x.stage.Path(parts.Preferences)
	folders, err := os.ReadDir(staged)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, err
	}
	byAgent, complete = map[string]preferences{}, x.file.Carries(parts.Preferences)
	for _, folder := range folders {
		if theirs, err := loadPreferences(ctx, x.f.Stores, filepath.Join(staged, folder.Name())); err == nil {
			byAgent[theirs.agent] = theirs
		} else {
			complete = false
			x.warnUnreadableInstructions(err)
		}
	}
	for name := range x.choices.quarantined {
		if !strings.HasPrefix(name, instructionsFolder+"/") {
			continue
		}
		var earlier transferlog.Instruction
		text, err := x.quarantinedOrBackupVersion(name, nil)
		if err = cmp.Or(err, json.Unmarshal(text, &earlier)); err != nil {
			return nil, false, err
		}
		theirs, r := byAgent[earlier.Agent], canonical.MapOf([]byte(earlier.Record))
		theirs.records = append(slices.DeleteFunc(theirs.records, func(other canonical.Map) bool { return other.Text("key") == r.Text("key") }), r)
		slices.SortFunc(theirs.records, func(a, b canonical.Map) int { return strings.Compare(a.Text("key"), b.Text("key")) })
		byAgent[earlier.Agent] = theirs
	}
	return byAgent, complete, ctx.Err()
}

// warnUnreadableInstructions reports unreadable instructions as a warning. They are only advice to agents, and
// must not prevent the restore.
func (x *restore) warnUnreadableInstructions(err error) {
	x.unrestorable = "an agent's " + parts.Preferences.Name + " cannot be read, and are left out: " + failure.FirstLine(err)
}

// chooseInstructions chooses a version of each remembered instruction, by agent and key.
func (x *restore) chooseInstructions(ctx context.Context) error {
	byAgent, complete, err := x.readIncomingInstructions(ctx)
	if err != nil {
		return err
	}
	mirrors := x.isHandOver() && complete
	if mirrors {
		scopes, _ := backup.PreferenceScopes(x.f.Place.Root()) // instructions that cannot be read are left in place
		for _, scope := range scopes {
			if _, listed := byAgent[scope.AgentID]; !listed && scope.GoalID == x.goal.ID {
				byAgent[scope.AgentID] = preferences{}
			}
		}
	}
	for _, agent := range slices.Sorted(maps.Keys(byAgent)) {
		_, dir := preferencesScope(x.f.Place, x.finalEntry(), x.stateFile, agent)
		here, err := loadPreferences(ctx, x.f.Stores, dir)
		if err != nil {
			x.warnUnreadableInstructions(err)
			continue
		}
		if mirrors {
			here.records = slices.DeleteFunc(here.records, func(r canonical.Map) bool {
				return byAgent[agent].index(r.Text("key")) < 0 && x.planInstructionRemoval(agent, r)
			})
		}
		x.mergeInstructions(agent, here, byAgent[agent])
	}
	return ctx.Err()
}

// planInstructionRemoval plans to remove an instruction that a hand-over lacks, unless --take keeps it. It reports
// whether the instruction will be removed.
func (x *restore) planInstructionRemoval(agent string, r canonical.Map) bool {
	name := instructionName(agent, r)
	if x.choices.sourceOf(name) == takeHost {
		return false
	}
	x.recordOutcome(partVersions{name: name}, removed, "the hand-over does not have it")
	x.unchosen[name] = instructionJSON(agent, r)
	x.instructions = append(x.instructions, transferlog.Instruction{Agent: agent, Record: string(r.Spell()), Forget: true})
	return true
}

func (x *restore) mergeInstructions(agent string, here, theirs preferences) {
	lines := func(r canonical.Map) []byte { return flattenJSON(r.Spell(), func([]string) bool { return false }) }
	room := maxPreferences - len(here.records)
	for _, r := range theirs.records {
		name, i := instructionName(agent, r), here.index(r.Text("key"))
		v := partVersions{part: parts.Preferences.Name, name: name, absent: true}
		if i >= 0 {
			v = compareTexts(v.part, name, lines(here.records[i]), lines(r))
			v.evidence = func() ageEvidence { // LoopX writes these times in UTC with a fixed width, so they compare as text
				return map[int]ageEvidence{-1: {older: true, reason: "it was recorded earlier"}, 1: {reason: "it was recorded later"}}[strings.Compare(here.records[i].Text("recorded_at"), r.Text("recorded_at"))]
			}
		} else if room--; room < 0 {
			x.recordOutcome(v, obstructed, "LoopX has no room for another instruction of this agent")
			x.unchosen[declinedVersionPath(name)] = instructionJSON(agent, r)
			continue
		}
		if x.chooseVersion(v) {
			x.instructions = append(x.instructions, transferlog.Instruction{Agent: agent, Record: string(r.Spell())})
			if i >= 0 {
				x.unchosen[name] = instructionJSON(agent, here.records[i])
			}
		} else if !v.equal {
			x.unchosen[declinedVersionPath(name)] = instructionJSON(agent, r)
		}
	}
}

// installInstructions commits the chosen instructions. A replaced instruction stays in the journal's history.
func (in installation) installInstructions(ctx context.Context) error {
	entry, _ := registry.ParseObject([]byte(in.open.Entry)) // the entry was parsed before it was recorded
	for _, instruction := range in.open.Instructions {
		scope, dir := preferencesScope(in.f.Place, entry, in.open.StateFile, instruction.Agent)
		if err := in.commitInstruction(ctx, scope, dir, instruction); err != nil {
			return err
		}
	}
	return nil
}

func (in installation) commitInstruction(ctx context.Context, scope []byte, dir string, instruction transferlog.Instruction) error {
	r := canonical.MapOf([]byte(instruction.Record))
	ref := preferencesRef(dir, driver.AccessCreate)
	if !pathname.Exists(ref.IdentityFile) {
		ref.Identity = storeops.MintIdentity(authority.KindFile, preferencesID, uuid.NewV4().String())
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
	case instruction.Forget && i < 0: // an interrupted run has already committed the removal
		return nil
	case instruction.Forget:
		records = slices.Delete(records, i, i+1)
		r.SetText("state", "retired")
	case i < 0:
		records = append(records, r.Spell())
	case slices.Equal(records[i], r.Spell()):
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
	return in.f.Goal().With(ctx, ref, func(journal authority.History) error {
		_, err := journal.Commit(ctx, authority.CommitRequest{Expected: now.revision, OperationID: operation,
			Events: canonical.List(event.Spell()), Projection: head.Spell(), Receipts: canonical.List(receipt.Spell())})
		return err
	})
}
