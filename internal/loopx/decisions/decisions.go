// Package decisions copies the decisions of a Goal's owner from the serving host to a joined host: the policy (the
// settings in the registry entry, including a stop of the Goal), the current operator gate, the cadence of automated
// turns, and the prose (the text of the state file outside its Todos).
//
// The serving host calls Read, and a joined host calls Host.Install with the result. Both apply the same filters, so
// a host does not rely on the service to keep commands and paths out. Package parts defines what is copied. This
// package uses neither the network nor LoopX.
package decisions

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// The parts that are copied, as messages and stored files name them.
const (
	partPolicy  = "policy"
	partGate    = "operator gate"
	partCadence = "cadence"
	partProse   = "prose"
)

// Set holds the owner's decisions. If a part is empty, a joined host keeps its own.
type Set struct {
	// Policy is a JSON object. It is sent as a string to keep its formatting, since many projects track the registry
	// in git.
	Policy  string   `json:"policy,omitempty"`
	History *History `json:"history,omitempty"`
	Cadence *Cadence `json:"cadence,omitempty"`
	// Prose is the state file without its Todos and without the text of its local sections.
	Prose string `json:"prose,omitempty"`
	// Withheld lists what the serving host has but does not send.
	Withheld []Withheld `json:"withheld,omitempty"`
	// allWithheld is Withheld without the limits on count and length, for reports to the owner. It is not sent.
	allWithheld []Withheld
}

// Withheld names something that is not sent to joined hosts, and why.
type Withheld struct {
	Name   string `json:"name"` // a part, or the path of a key in the registry entry
	Reason string `json:"reason"`
}

const (
	reasonPrivate  = "commands, paths and secrets stay on their host"
	reasonTooLarge = "it is too large"

	maxWithheld     = 50
	maxWithheldText = 200
)

func (s *Set) recordWithheld(name, reason string) {
	cut := func(text string) string {
		runes := []rune(text)
		return string(runes[:min(len(runes), maxWithheldText)])
	}
	s.allWithheld = append(s.allWithheld, Withheld{name, reason})
	if w := (Withheld{cut(name), cut(reason)}); len(s.Withheld) < maxWithheld && !slices.Contains(s.Withheld, w) {
		s.Withheld = append(s.Withheld, w)
	}
}

func (s *Set) withholdUnreadablePart(part string, err error) {
	s.recordWithheld(part, "it cannot be read on the serving host: "+failure.AsRefusal(err).Reason)
}

var defaultProbe = regexp.MustCompile(`^loopx --registry \S+ check --scan-root `)

// Read gathers the decisions on the serving host. A part that cannot be read is withheld instead of causing an error,
// so that a stop of the Goal still reaches joined hosts.
func Read(place authority.Place, registration fence.Registration) Set {
	var s Set
	if r, err := registry.Read(registration.Path); err != nil {
		s.withholdUnreadablePart(partPolicy, err)
	} else if entry := r.Entry(place.GoalID()); entry != nil {
		s.Policy = string(entry.JSON())
		// Every host has a next_probe command. The default one from loopx bootstrap differs only in its paths, so it
		// is not reported as withheld.
		if probe := entry.Text("next_probe"); probe != "" && !defaultProbe.MatchString(probe) {
			s.recordWithheld("next_probe", reasonPrivate)
		}
	}
	if pathname.Exists(filepath.Join(place.Root(), "machine", "configuration.json")) {
		s.recordWithheld("LoopX's machine configuration", "it applies to all Goals of its host")
	}
	s.readHistory(place)
	s.readCadence(place)
	if registration.StateFile != "" {
		state, err := system.ReadFile(registration.StateFile)
		if err != nil {
			s.withholdUnreadablePart(partProse, err)
		}
		s.Prose = string(state)
	}
	return s.withoutHostOnlyData()
}

// withoutHostOnlyData returns the set without anything that must stay on the serving host.
func (s Set) withoutHostOnlyData() Set {
	var f Set
	f.filterPolicy(s.Policy)
	f.filterHistory(s.History)
	f.filterCadence(s.Cadence)
	f.filterProse(s.Prose)
	for _, w := range s.Withheld {
		f.recordWithheld(w.Name, w.Reason)
	}
	return f
}

// Digest returns a digest of all decisions.
func (s Set) Digest() string { return digestOf(s) }

// digestOf returns the digest of a value's JSON. The value must be a simple one, whose encoding cannot fail.
func digestOf(value any) string {
	text, _ := json.Marshal(value)
	return authority.DigestOf(text).String()
}
