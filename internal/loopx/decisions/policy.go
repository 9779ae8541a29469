package decisions

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

const (
	maxPolicy     = 256 << 10
	maxPolicyKeys = 200
	// maxActivationText fits the reason for a stop, which LoopX limits to 600 characters, even if all are escaped.
	maxActivationText = 8 << 10
	// maxOwnerStops is how many of the owner's stops are remembered. An old stop can reappear when git checks out a
	// tracked registry.
	maxOwnerStops = 100
	// installedStop is the key in followRecord.Installed for the owner's stop that is in force here.
	installedStop = "stop"
)

// activationKeys say whether the Goal is stopped.
var activationKeys = []string{"activation", "activation_state"}

func (s *Set) filterPolicy(text string) {
	if text == "" {
		return
	}
	entry, err := registry.ParseObject([]byte(text))
	if err != nil {
		s.recordWithheld(partPolicy, err.Error())
		return
	}
	policy, private := parts.PolicyOf(entry)
	if activation, err := registry.ParseObject(policy.Get("activation")); err == nil {
		// Drop only the fields that cannot be sent, so that the stop itself still arrives.
		activation = slices.DeleteFunc(activation, func(f registry.Field) bool {
			unfit := len(f.Value) > maxActivationText || !safeForPython(registry.Object{f}.JSON())
			if unfit {
				s.recordWithheld("activation."+f.Key, "it is too long for a stop, or LoopX could not read it")
			}
			return unfit
		})
		policy.Set("activation", activation.JSON())
	}
	// Admit the stop first and then the smallest keys, so that one large value displaces no other.
	left := maxPolicy
	size := func(f registry.Field) int { return len(f.Key) + len(f.Value) }
	rank := func(f registry.Field) int {
		if slices.Contains(activationKeys, f.Key) {
			return 0
		}
		return size(f)
	}
	for i, field := range slices.SortedStableFunc(slices.Values(policy), func(a, b registry.Field) int { return cmp.Compare(rank(a), rank(b)) }) {
		switch left -= size(field); {
		case left < 0 || i >= maxPolicyKeys:
			s.recordWithheld(field.Key, reasonTooLarge)
		case !safeForPython(registry.Object{field}.JSON()):
			s.recordWithheld(field.Key, "LoopX could not read the registry with it")
		default:
			continue
		}
		policy.Delete(field.Key)
	}
	for _, name := range private {
		s.recordWithheld(name, reasonPrivate)
	}
	s.Policy = string(policy.JSON())
}

// safeForPython rejects an enormous number and a lone surrogate. With either, LoopX could no
// longer read or write the registry, which has other Goals too.
func safeForPython(text json.RawMessage) bool {
	var value any
	if json.Unmarshal(text, &value) != nil {
		return false
	}
	again, _ := json.Marshal(value)
	// Decoding turns a lone surrogate into the replacement character.
	return bytes.Count(again, []byte("\ufffd")) <= bytes.Count(text, []byte("\ufffd"))+bytes.Count(bytes.ToLower(text), []byte(`\ufffd`))
}

// goalStopDigest identifies the stop in a registry entry. It is empty if the Goal is not stopped.
func goalStopDigest(entry registry.Object) string {
	activation, _ := registry.ParseObject(entry.Get("activation"))
	if !strings.EqualFold(strings.TrimSpace(cmp.Or(entry.Text("activation_state"), activation.Text("state"))), "stopped") {
		return ""
	}
	return valueDigest(withKeysOf(nil, entry, activationKeys...).JSON())
}

// withKeysOf returns a copy of o in which the given keys have other's values. Keys that other lacks are deleted.
func withKeysOf(o, other registry.Object, keys ...string) registry.Object {
	o = slices.Clone(o)
	for _, key := range keys {
		if value := other.Get(key); value != nil {
			o.Set(key, value)
		} else {
			o.Delete(key)
		}
	}
	return o
}

// withPolicy returns local with the wanted policy. It replaces the activation as a whole: if a local field stayed in
// it, the owner's stop would be mistaken for this host's own.
func withPolicy(local, wanted registry.Object) registry.Object {
	return withKeysOf(parts.WithPolicy(local, wanted), wanted, activationKeys...)
}

// valueDigest returns a digest of a JSON value that ignores key order and formatting, which change whenever LoopX
// rewrites a registry.
func valueDigest(text json.RawMessage) string {
	var value any
	if json.Unmarshal(text, &value) != nil {
		return digestOf(string(text))
	}
	return digestOf(value)
}

// settingsDigest returns a digest of an entry's policy without the stop, since a host may stop the Goal for itself.
func settingsDigest(entry registry.Object) string {
	policy, _ := parts.PolicyOf(entry)
	policy.Delete(activationKeys...)
	return valueDigest(policy.JSON())
}

func changedKeys(before, after registry.Object) (keys []string) {
	for _, field := range slices.Concat(before, after) {
		if valueDigest(before.Get(field.Key)) != valueDigest(after.Get(field.Key)) && !slices.Contains(keys, field.Key) {
			keys = append(keys, field.Key)
		}
	}
	return keys
}

func (r *syncRound) syncPolicy(ctx context.Context) (differs bool, err error) {
	if r.Set.Policy == "" {
		return false, nil
	}
	owners, err := registry.ParseObject([]byte(r.Set.Policy))
	if err != nil {
		return false, err
	}
	// Record the owner's stop before installing it. After a crash it would otherwise be mistaken for this host's own.
	var unsaved error
	stop := goalStopDigest(owners)
	if stop != "" && !slices.Contains(r.OwnerStops, stop) {
		r.OwnerStops = append(r.OwnerStops[max(0, len(r.OwnerStops)+1-maxOwnerStops):], stop)
		unsaved = r.saveRecord() // the stop is installed even if this fails
	}
	var installed registry.Object
	differs, err = r.editEntries(ctx, r.registration, r.write, func(local registry.Object) registry.Object {
		installed = withPolicy(local, r.wantedPolicy(owners, local))
		r.unregistered = slices.DeleteFunc(r.newAgents(local), func(agent string) bool { _, refused := r.update.Refused[agent]; return refused })
		return withAgents(installed, r.unregistered)
	}, func(local, changed registry.Object) error {
		if stop != "" && goalStopDigest(local) == "" && r.Installed[installedStop] == stop {
			r.reportOverwrittenChange(installedStop, "this host's resume of the Goal", "")
		}
		r.reportRefusedAgents(local)
		keys := r.replacedSettings(local, changed)
		if len(keys) == 0 {
			return nil
		}
		return r.backUpIfChanged(partPolicy, settingsDigest(local), "this host's settings ("+strings.Join(keys, ", ")+")", ".json", append(local.JSON(), '\n'))
	})
	if err == nil {
		r.Installed[partPolicy], r.Installed[installedStop] = settingsDigest(installed), stop
	}
	return differs, errors.Join(err, unsaved)
}

// replacedSettings lists the keys that a change replaces, without those that only the owner has changed.
func (r *syncRound) replacedSettings(local, changed registry.Object) []string {
	keys := subtract(changedKeys(local, changed), activationKeys)
	if r.formerPolicy == nil {
		return slices.DeleteFunc(keys, func(key string) bool { return local.Get(key) == nil })
	}
	policy, _ := parts.PolicyOf(local)
	own := changedKeys(r.formerPolicy, withoutAgentRegistrations(policy, r.formerPolicy))
	return slices.DeleteFunc(keys, func(key string) bool { return !slices.Contains(own, key) })
}

// wantedPolicy returns the owner's policy, except that it keeps this host's own stop and the keys that were too large
// to be sent.
func (r *syncRound) wantedPolicy(owners, local registry.Object) registry.Object {
	var kept []string
	stop := goalStopDigest(local)
	if r.ownStop = stop != "" && !slices.Contains(r.OwnerStops, stop); r.ownStop {
		kept = slices.Clone(activationKeys)
	}
	for _, w := range r.Set.Withheld {
		if w.Reason == reasonTooLarge && owners.Get(w.Name) == nil {
			kept = append(kept, w.Name)
		}
	}
	return withKeysOf(owners, local, kept...)
}

// editEntries changes the Goal's entry in the project's registry, and copies its policy to the machine's registry,
// which LoopX reads outside the project. before, if not nil, is called ahead of the change, and its error cancels the
// change.
func (h Host) editEntries(ctx context.Context, registration fence.Registration, write bool,
	change func(registry.Object) registry.Object, before func(local, changed registry.Object) error) (differs bool, err error) {
	goal := h.Place.GoalID()
	if differs, err = editEntry(ctx, registration.Path, goal, write, change, before); err != nil {
		return differs, err
	}
	global := pathname.Resolve(filepath.Join(h.Place.Root(), registry.Global), "")
	globalDiffers, err := editEntry(ctx, global, goal, write, func(entry registry.Object) registry.Object {
		// This read happens under the lock, so that it cannot miss a stop which LoopX has just copied here.
		project, err := registry.Read(registration.Path)
		source := project.Entry(goal)
		if err != nil || source == nil || !pathname.Same(pathname.Resolve(entry.Text("source_registry"), ""), registration.Path) {
			return entry // the entry may belong to another project with this Goal id
		}
		var summarized []string
		for _, field := range slices.Concat(entry, source) {
			if parts.Summarized(field.Key) {
				summarized = append(summarized, field.Key)
			}
		}
		synced := withPolicy(entry, withKeysOf(source, entry, summarized...))
		if differs && write && entry.Get("synced_at") != nil { // otherwise LoopX's dashboard asks for sync-global
			synced.SetText("synced_at", time.Now().UTC().Format("2006-01-02T15:04:05-07:00"))
		}
		return synced
	}, nil)
	return differs || globalDiffers, err
}

// editEntry applies change to a Goal's entry in one registry, if there is such an entry. It takes LoopX's locks only
// if the entry has to change.
func editEntry(ctx context.Context, path, goal string, write bool,
	change func(registry.Object) registry.Object, before func(local, changed registry.Object) error) (differs bool, err error) {
	plan := func(r registry.Registry) (local, changed registry.Object) {
		if local = r.Entry(goal); local != nil {
			changed = change(local)
		}
		differs = valueDigest(local.JSON()) != valueDigest(changed.JSON())
		return local, changed
	}
	r, err := registry.Read(path)
	if err != nil {
		return false, err
	}
	plan(r)
	if !differs || !write {
		return differs, nil
	}
	var canceled error
	err = registry.Edit(ctx, path, lockWait, func(r *registry.Registry) {
		local, changed := plan(*r)
		if differs && before != nil {
			canceled = before(local, changed)
		}
		if differs && canceled == nil {
			r.Put(changed.JSON())
		}
	})
	return differs, errors.Join(err, canceled)
}
