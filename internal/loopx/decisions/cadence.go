package decisions

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Cadence holds the minimum intervals between automated turns that the owner has set. Its JSON keys are those of
// LoopX's file.
type Cadence struct {
	Revision uint32        `json:"revision"`
	Rules    []CadenceRule `json:"rules"`
}

// CadenceRule applies to one automation, to one agent, or to all.
type CadenceRule struct {
	Agent      *string `json:"agent_id"`
	Automation *string `json:"automation_id"`
	Minutes    uint32  `json:"min_interval_minutes"`
	Revision   uint32  `json:"revision"`
	Reference  string  `json:"owner_reference"`
}

const (
	cadenceSchema   = "automation_cadence_store_v2"
	maxCadenceRules = 1000
)

type cadenceFile struct {
	Schema string `json:"schema_version"`
	GoalID string `json:"goal_id"`
	Cadence
	// Starts are the times at which this host's agents last started a turn.
	Starts []json.RawMessage `json:"starts"`
}

func cadencePath(place authority.Place) string {
	return filepath.Join(place.Root(), filepath.FromSlash(parts.Cadence.Path(place.GoalID())))
}

func readCadenceFile(place authority.Place) (cadenceFile, error) {
	file := cadenceFile{Schema: cadenceSchema, GoalID: place.GoalID(), Cadence: Cadence{Rules: []CadenceRule{}}, Starts: []json.RawMessage{}}
	text, err := system.ReadFile(cadencePath(place))
	if errors.Is(err, fs.ErrNotExist) {
		return file, nil
	}
	if err == nil && (json.Unmarshal(text, &file) != nil || file.Schema != cadenceSchema && file.Schema != "automation_cadence_store_v1") {
		err = errors.New("its file is damaged, or has a format that this release does not know")
	}
	return file, err
}

func (s *Set) readCadence(place authority.Place) {
	if file, err := readCadenceFile(place); err != nil {
		s.withholdUnreadablePart(partCadence, err)
	} else {
		s.Cadence = &file.Cadence
	}
}

// filterCadence withholds a cadence with rules that LoopX would refuse, because LoopX would then allow no automated
// turn at all.
func (s *Set) filterCadence(cadence *Cadence) {
	if cadence == nil {
		return
	}
	const maxMinutes, maxText = 525600, 256
	invalid := func(text *string) bool {
		return text != nil && (strings.TrimSpace(*text) == "" || utf8.RuneCountInString(*text) > maxText || strings.ContainsFunc(*text, func(r rune) bool { return r < ' ' }))
	}
	rules, scopes := append([]CadenceRule{}, cadence.Rules...), map[string]bool{}
	for i, rule := range rules {
		scope := digestOf([]*string{rule.Agent, rule.Automation})
		if i == maxCadenceRules || scopes[scope] || rule.Minutes > maxMinutes || rule.Revision > cadence.Revision ||
			rule.Agent == nil && rule.Automation != nil || slices.ContainsFunc([]*string{rule.Agent, rule.Automation, &rule.Reference}, invalid) {
			s.recordWithheld(partCadence, "it has too many rules, or one that LoopX refuses")
			return
		}
		scopes[scope] = true
		if parts.IsHostPath(rule.Reference) {
			rules[i].Reference = "serving host"
			s.recordWithheld("the owner's reference in the cadence", reasonPrivate)
		}
	}
	s.Cadence = &Cadence{Revision: cadence.Revision, Rules: rules}
}

func (r *syncRound) syncCadence(ctx context.Context) (differs bool, err error) {
	if r.Set.Cadence == nil {
		return false, nil
	}
	file, err := readCadenceFile(r.Place)
	if err != nil {
		return false, err
	}
	wanted := digestOf(r.Set.Cadence)
	if differs = digestOf(file.Cadence) != wanted; differs && r.write {
		err = r.writeCadence(ctx)
	}
	if err == nil {
		r.Installed[partCadence] = wanted
	}
	return differs, err
}

func (r *syncRound) writeCadence(ctx context.Context) (err error) {
	path := cadencePath(r.Place)
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	lock, err := lockfile.AcquireMarker(ctx, path, lockWait)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	file, err := readCadenceFile(r.Place)
	if err != nil {
		return err
	}
	if len(file.Rules) > 0 || r.Installed[partCadence] != "" { // removing all rules is a change too
		text, err := json.Marshal(file.Cadence)
		if err == nil {
			err = r.backUpIfChanged(partCadence, digestOf(file.Cadence), "this host's cadence", ".json", append(text, '\n'))
		}
		if err != nil {
			return err
		}
	}
	file.Schema, file.Cadence = cadenceSchema, *r.Set.Cadence
	text, err := json.MarshalIndent(file, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Replace(path, 0o600, append(text, '\n'))
}
