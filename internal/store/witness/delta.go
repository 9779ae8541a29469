package witness

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
)

// deltaSchema is the schema of a state delta in a v1 journal, a SQLite store and an archive.
const deltaSchema = "authority_state_delta_v0"

// applyDelta returns the state that results from a delta. It does not modify state.
func applyDelta(state, delta *value) (*value, error) {
	if !delta.hasExactMembers("schema_version", "operations") || delta.stringMember("schema_version") != deltaSchema || delta.member("operations").kind != list {
		return nil, errors.New("it is no " + deltaSchema)
	}
	for i, operation := range delta.listMember("operations") {
		next, err := applyAtPath(state, operation, operation.listMember("path"))
		if err != nil {
			return nil, fmt.Errorf("step %d: %w", i, err)
		}
		state = next
	}
	return state, nil
}

// applyAtPath applies one operation at the end of path, copying each object along the path.
func applyAtPath(at, operation *value, path []*value) (*value, error) {
	if len(path) == 0 || path[0].kind != text {
		return nil, errors.New("it has no path of strings")
	}
	key := path[0].str
	if at.kind != object {
		return nil, errors.New("its path leads through what is no object")
	}
	old := at.members[key]
	if len(path) == 1 {
		return applyToMember(at, operation, key)
	}
	if old == nil {
		return nil, errors.New("its path leads nowhere")
	}
	next, err := applyAtPath(old, operation, path[1:])
	if err != nil {
		return nil, err
	}
	return at.withMember(key, next), nil
}

func applyToMember(at, operation *value, key string) (*value, error) {
	old := at.members[key]
	switch op := operation.stringMember("op"); {
	case op == "set" && operation.hasExactMembers("op", "path", "value"):
		return at.withMember(key, operation.member("value")), nil
	case op == "remove" && operation.hasExactMembers("op", "path") && old != nil:
		return at.withMember(key, nil), nil
	case op == "splice" && operation.hasExactMembers("op", "path", "index", "remove", "insert") && old != nil && old.kind == list:
		from, err := strconv.Atoi(operation.member("index").canonical())
		gone, err2 := strconv.Atoi(operation.member("remove").canonical())
		if errors.Join(err, err2) != nil || from < 0 || gone < 0 || from+gone > len(old.list) || operation.member("insert").kind != list {
			return nil, errors.New("its splice does not fit")
		}
		elements := slices.Concat(old.list[:from], operation.listMember("insert"), old.list[from+gone:])
		return at.withMember(key, newList(elements)), nil
	}
	return nil, errors.New("it is none of set, remove and splice that fit")
}

// buildDelta returns a delta between two states that changes only top-level members. It is longer than LoopX's,
// but equally valid.
func buildDelta(before, after *value) *value {
	var operations []*value
	for _, key := range after.keys() {
		old, now := before.members[key], after.members[key]
		if old == nil || !old.equals(now) {
			operations = append(operations, buildOperation(newList([]*value{newText(key)}), old, now))
		}
	}
	for _, key := range before.keys() {
		if after.members[key] == nil {
			operations = append(operations, objectOf("op", newText("remove"), "path", newList([]*value{newText(key)})))
		}
	}
	return objectOf("schema_version", newText(deltaSchema), "operations", newList(operations))
}

// buildOperation returns the operation that turns old into now. For two lists it is a splice of the part between
// their common prefix and suffix; otherwise it sets the new value.
func buildOperation(path, old, now *value) *value {
	if old == nil || old.kind != list || now.kind != list {
		return objectOf("op", newText("set"), "path", path, "value", now)
	}
	from, a, b := 0, len(old.list), len(now.list)
	for from < min(a, b) && old.list[from].canonical() == now.list[from].canonical() {
		from++
	}
	for a > from && b > from && old.list[a-1].canonical() == now.list[b-1].canonical() {
		a, b = a-1, b-1
	}
	count := func(n int) *value { return &value{kind: number, printed: strconv.Itoa(n)} }
	return objectOf("op", newText("splice"), "path", path, "index", count(from), "remove", count(a-from), "insert", newList(now.list[from:b]))
}
