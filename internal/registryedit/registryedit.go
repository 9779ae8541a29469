// Package registryedit makes the one change to LoopX's registry for which LoopX has no command.
package registryedit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// DropStorageTarget removes coordination.storage_target from a Goal's entry and keeps every other
// byte. The key says that this host created the Goal's store. loopx connect then looks for the
// receipt of that creation, which a Goal that was joined does not have.
func DropStorageTarget(ctx context.Context, registry, goal string, wait time.Duration) (err error) {
	text, err := system.ReadFile(registry)
	if err != nil || len(withoutStorageTarget(text, goal)) == len(text) {
		return err
	}
	marker, err := lockfile.AcquireMarker(ctx, registry, wait)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, marker.Release()) }()
	kernel, err := lockfile.AcquireKernel(ctx, registry, wait, "loopx-migrate join")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, kernel.Release()) }()
	info, err := os.Stat(registry)
	if err != nil {
		return err
	}
	if text, err = system.ReadFile(registry); err != nil {
		return err
	}
	return atomicfile.ReplaceLike(registry, info, withoutStorageTarget(text, goal))
}

func withoutStorageTarget(text []byte, goal string) []byte {
	goals := member(text, span{end: len(text)}, "goals")
	for _, entry := range children(text, goals) {
		var id string
		if at := member(text, entry, "id"); json.Unmarshal(text[at.value:at.end], &id) != nil || id != goal {
			continue
		}
		members := children(text, member(text, entry, "coordination"))
		i := slices.IndexFunc(members, func(m span) bool { return m.key == "storage_target" })
		if i < 0 {
			break
		}
		from, to := members[i].start, members[i].end
		if i == 0 && len(members) > 1 { // then the comma follows it
			to += bytes.IndexByte(text[to:], ',') + 1
		}
		return slices.Concat(text[:from], text[to:])
	}
	return text
}

// span is a member of an object or an element of a list. It starts where the previous one ends.
type span struct {
	key               string
	start, value, end int
}

// children is empty unless the value is a well-formed object or list.
func children(text []byte, parent span) (all []span) {
	in := json.NewDecoder(bytes.NewReader(text[parent.value:parent.end]))
	open, err := in.Token()
	if _, nested := open.(json.Delim); err != nil || !nested {
		return nil
	}
	for start := parent.value + int(in.InputOffset()); in.More(); start = all[len(all)-1].end {
		var key json.Token
		if open == json.Delim('{') {
			if key, err = in.Token(); err != nil {
				return nil
			}
		}
		var value json.RawMessage
		if in.Decode(&value) != nil {
			return nil
		}
		name, _ := key.(string)
		end := parent.value + int(in.InputOffset())
		all = append(all, span{name, start, end - len(value), end})
	}
	return all
}

func member(text []byte, object span, key string) span {
	for _, m := range children(text, object) {
		if m.key == key {
			return m
		}
	}
	return span{}
}
