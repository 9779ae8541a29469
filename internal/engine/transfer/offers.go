package transfer

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// chooseOfferedValidations finds the validation commands that other hosts had offered, and that nobody had accepted.
// They are restored as offers, so that a restore installs no command that the owner has not reviewed.
func (x *restore) chooseOfferedValidations(context.Context) error {
	needs := validation.Needs(x.head)
	staged, _ := validation.Installed(x.stage.Place, x.stage.StateFile()) // listCommands reports what cannot be read
	installed, _ := validation.Installed(x.f.Place, x.stateFile)
	wanted := validation.Digests(validation.Missing(validation.Missing(needs, staged), installed))
	theirs, err := gateway.OfferedValidations(x.stage.Place, wanted)
	if err != nil {
		x.addNote("Warning", "the backup's "+parts.Offers.Name+" cannot be read: "+failure.FirstLine(err))
	}
	x.offered, _ = gateway.OfferedValidations(x.f.Place, wanted) // a damaged record is replaced
	var brought []validation.Command
	for _, digest := range slices.Sorted(maps.Keys(theirs)) {
		if _, has := x.offered[digest]; !has {
			brought, x.offered[digest] = append(brought, theirs[digest]), theirs[digest]
		}
	}
	if len(brought) == 0 {
		return nil
	}
	x.recordMissingPart(parts.Offers.Name)
	x.warnings = append(x.warnings, "other hosts had offered "+human.Count(len(brought), "validation command")+"; agents need you to review and accept each with project --confirm")
	text, err := json.Marshal(brought)
	x.offers = string(text)
	return err
}

func (in installation) installOfferedValidations(context.Context) error {
	var commands []validation.Command
	if in.open.Offers == "" {
		return nil
	} else if err := json.Unmarshal([]byte(in.open.Offers), &commands); err != nil {
		return err
	}
	return gateway.KeepOffers(in.f.Place, commands)
}
