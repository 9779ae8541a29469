package discovery

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// searchLimit ends a search that has met a mount which does not answer.
const searchLimit = 3 * time.Second

// OtherActivity is [hold.OtherActivity], and also finds a second project that uses the id of a Goal in Markdown. The
// machine's registry lists only one of the two, and a move of that one would replace the other's Todos.
func OtherActivity(place authority.Place, own fence.Registration) ([]hold.Hold, error) {
	holds, err := hold.OtherActivity(place, own)
	isFound := slices.ContainsFunc(holds, func(h hold.Hold) bool { return h.Code == reason.GoalIDShared })
	if err != nil || isFound || !logsTodoOfAnotherFile(place, own.StateFile) {
		return holds, err
	}
	search := func() (string, error) { return findNamesake(place, own.StateFile) }
	return append(holds, awaitNamesakeHolds(place.GoalID(), own.StateFile, search, searchLimit)...), nil
}

// logsTodoOfAnotherFile reports whether LoopX has logged a new Todo that the state file lacks. Both projects would
// write to that log. A Todo may also have been deleted by hand, so this only decides whether to search.
func logsTodoOfAnotherFile(place authority.Place, stateFile string) bool {
	if stateFile == "" || fence.ReadWriterFence(place).State != fence.WriterFenceAbsent {
		return false
	}
	log, _ := system.ReadFile(filepath.Join(filepath.Dir(place.LeaseDir()), "rollout-event-log.jsonl"))
	state, err := markdown.ReadState(stateFile)
	if err != nil {
		return false // it is reported when the files are loaded
	}
	for line := range bytes.Lines(log) { // a Goal without a log has nothing to go by
		var event struct {
			Kind string `json:"event_kind"`
			Todo string `json:"todo_id"`
		}
		isAdd := bytes.Contains(line, []byte(`"todo_add"`)) && json.Unmarshal(line, &event) == nil
		if isAdd && event.Kind == "todo_add" && !bytes.Contains(state, []byte(event.Todo)) {
			return true
		}
	}
	return false
}

// findNamesake returns the state file of another project in the home folder with the same id and runtime root, or "".
func findNamesake(place authority.Place, stateFile string) (string, error) {
	around, err := locate.Environment()
	if err != nil {
		return "", err
	}
	for _, path := range newHomeSearch(around.Home, runtime.GOOS).open() {
		set, err := locate.Open(locate.Choice{Registry: path}, locate.Environment)
		if err != nil || !pathname.Same(set.Root, place.Root()) {
			continue // LoopX cannot use a registry that cannot be read either
		}
		home, _ := set.Home(place.GoalID()) // most registries lack this id
		other := home.Registration.StateFile
		if other != "" && !pathname.Same(other, stateFile) && pathname.Exists(other) {
			return other, nil
		}
	}
	return "", nil
}

// awaitNamesakeHolds leaves a search behind that outlasts the limit, since a call to a dead mount cannot be cancelled.
func awaitNamesakeHolds(id, stateFile string, search func() (string, error), limit time.Duration) []hold.Hold {
	unchecked := hold.Hold{Code: reason.GoalIDUnchecked, Record: id, Acceptable: true,
		Detail: "LoopX has logged a Todo that the state file lacks, and the search for a second project with this id did not finish"}
	found := make(chan []hold.Hold, 1)
	go func() {
		switch other, err := search(); {
		case err != nil:
			found <- []hold.Hold{unchecked}
		case other == "":
			found <- nil
		default:
			found <- []hold.Hold{{Code: reason.GoalIDShared, Record: id, Acceptable: true,
				Detail: "another project has this id too, and LoopX would replace its Todos with these: give one of the two Goals another id first",
				Local:  fmt.Sprintf("this project: %s; the other: %s", stateFile, other)}}
		}
	}()
	select {
	case holds := <-found:
		return holds
	case <-time.After(limit):
		return []hold.Hold{unchecked}
	}
}
