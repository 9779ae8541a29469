package registry

import (
	"encoding/json"
	"maps"
)

// The keys of the objects, by Goal id, in which LoopX counts beside the Goals. They outlive a Goal's entry.
const (
	stopsKey     = "goal_authority_generations"
	removalsKey  = "goal_agent_generations"
	lifetimesKey = "goal_lifetimes"
)

// Counters are a registry's counters for one Goal id. LoopX refuses work that began under a lower value.
type Counters struct {
	// Stops is raised when the Goal is stopped.
	Stops int64 `json:"stops,omitempty"`
	// Removals is raised for an agent when it is removed from the Goal.
	Removals map[string]int64 `json:"removals,omitempty"`
	// Lifetime is raised when a Goal of this id is deleted.
	Lifetime int64 `json:"lifetime,omitempty"`
}

// Equal reports whether all counters are the same.
func (c Counters) Equal(other Counters) bool {
	return c.Stops == other.Stops && c.Lifetime == other.Lifetime && maps.Equal(c.Removals, other.Removals)
}

// AtLeast returns the higher of each counter.
func (c Counters) AtLeast(other Counters) Counters {
	higher := Counters{max(c.Stops, other.Stops), map[string]int64{}, max(c.Lifetime, other.Lifetime)}
	maps.Copy(higher.Removals, c.Removals)
	for agent, count := range other.Removals {
		higher.Removals[agent] = max(higher.Removals[agent], count)
	}
	return higher
}

// ForEntry returns the counters with the lifetime that an entry states, if it states one. With any other, LoopX can
// neither stop nor resume that Goal.
func (c Counters) ForEntry(entry Object) Counters {
	provenance, _ := ParseObject(entry.Get("provenance")) // a value that is not an object states nothing
	for _, stated := range []json.RawMessage{entry.Get("lifetime"), provenance.Get("lifetime")} {
		if stated != nil {
			c.Lifetime = parseCount(stated)
		}
	}
	return c
}

// Counters returns the counters of a Goal. It leaves out a value that is no count, since LoopX would refuse the
// registry that it is copied to.
func (r Registry) Counters(goal string) Counters {
	c := Counters{Removals: map[string]int64{}}
	c.Stops = parseCount(parseMembers(r.fields.Get(stopsKey))[goal])
	c.Lifetime = parseCount(parseMembers(r.fields.Get(lifetimesKey))[goal])
	for agent, value := range parseMembers(parseMembers(r.fields.Get(removalsKey))[goal]) {
		if count := parseCount(value); count > 0 {
			c.Removals[agent] = count
		}
	}
	return c
}

// PutCounters sets the counters of a Goal. It touches only those that change.
func (r *Registry) PutCounters(goal string, c Counters) {
	old := r.Counters(goal)
	if c.Stops != old.Stops {
		r.putCounter(stopsKey, goal, c.Stops)
	}
	if !maps.Equal(c.Removals, old.Removals) {
		r.putCounter(removalsKey, goal, c.Removals)
	}
	if c.Lifetime != old.Lifetime {
		r.putCounter(lifetimesKey, goal, c.Lifetime)
	}
}

func (r *Registry) putCounter(key, goal string, value any) {
	byGoal := map[string]any{}
	for id, other := range parseMembers(r.fields.Get(key)) {
		byGoal[id] = other
	}
	byGoal[goal] = value
	text, _ := json.Marshal(byGoal) // numbers and parsed values always encode
	r.fields.Set(key, text)
}

// parseMembers returns the members of an object, which may have more than an Object takes.
func parseMembers(value json.RawMessage) (members map[string]json.RawMessage) {
	_ = json.Unmarshal(value, &members) // any other value has none
	return members
}

// parseCount returns a number that LoopX's JavaScript can count on from, or else 0.
func parseCount(value json.RawMessage) (count int64) {
	const largestSafeInteger = 1<<53 - 1
	if json.Unmarshal(value, &count) != nil || count < 0 || count >= largestSafeInteger {
		return 0
	}
	return count
}
