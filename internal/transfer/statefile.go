package transfer

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// blankState is the state file of a Goal whose backup has none.
const blankState = `---
status: active
owner_mode: goal
---

# Active Goal State

## User Todo / Owner Review Reading Queue

## Agent Todo

`

// chooseState keeps the prose that is here, unless the backup's is known to be newer.
func (x *restore) chooseState() error {
	staged, known, err := x.declarations()
	if err != nil {
		return err
	}
	here := x.here.state
	lost := legacy.Unknown(here, x.history.head)
	if len(lost) > 0 && !slices.ContainsFunc(x.plan.Holds, func(h hold.Hold) bool { return h.Code == hold.CommitsMissing || h.Code == hold.OtherCommits }) {
		x.hold(hold.CommitsMissing, x.history.End.Cursor.String(), fmt.Sprintf("the state file has %d Todo(s) that the backup lacks, such as %s", len(lost), lost[0]))
	}
	switch {
	case here != nil && (staged == nil || x.here.handedOver == nil && shownCursor(here) >= shownCursor(staged)):
		x.state = here
		x.note("Prose", "stays as it is in the project's state file")
	case staged != nil:
		if x.state = staged; here != nil {
			x.note("Prose", "comes from the backup, which is newer than the project's state file")
		}
	default:
		x.state = []byte(blankState)
	}
	_, err = legacy.Display(x.state, x.history.head, "preview", known)
	if render, is := errors.AsType[*legacy.RenderError](err); is && render.Reason == "validation_missing" {
		x.missingValidations(known)
	} else if err != nil {
		x.note("Warning", "the state file cannot show the restored Todos, and stays as it is: "+hold.FirstLine(err))
	}
	return nil
}

// declarations reads the staged state file, and the validation commands that the backup and this host have.
func (x *restore) declarations() (state []byte, known []legacy.Validation, err error) {
	staged, err := legacy.Load(x.stage.Place, x.stage.StateFile(), nil)
	local, _ := legacy.Load(x.f.Place, x.stateFile, nil) // what cannot be read is not known
	for _, files := range []legacy.Files{staged, local} {
		known = append(known, files.Declarations()...)
		if listing, err := legacy.Parse(files.State).Read(legacy.Later); err == nil {
			for _, row := range listing.Rows {
				known = append(known, row.Validation())
			}
		}
	}
	return staged.State, slices.DeleteFunc(known, func(v legacy.Validation) bool { return v == legacy.Validation{} }), err
}

func (x *restore) missingValidations(known []legacy.Validation) {
	have := map[string]bool{"": true}
	for _, v := range known {
		have[v.Digest()] = true
	}
	for todo := range canonical.Elements(canonical.Member(x.history.head, "todos")) {
		if !have[strings.TrimPrefix(canonical.Text(canonical.Member(todo, "completion_validation_sha256")), "sha256:")] {
			x.hold("validation_missing", canonical.Text(canonical.Member(todo, "todo_id")),
				"the backup lacks the Todo's validation command; quota should-run fails until you claim the Todo and set the command again")
		}
	}
}

// displayed is the chosen state file with the Todos of the new store, where it can show them.
func (x *restore) displayed(now authority.Head) ([]byte, error) {
	_, known, err := x.declarations()
	if shown, failed := legacy.Display(x.state, now.Projection, now.Revision, known); failed == nil {
		return shown.State, err
	}
	return x.state, err
}
