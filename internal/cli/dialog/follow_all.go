package dialog

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
)

// ConfirmCopies shows the preview of import --all and asks whether to begin, if there is a terminal to ask at.
func (d *Dialog) ConfirmCopies(ctx context.Context, preview ...screen.Table) error {
	if d.prompt == nil {
		return nil
	}
	d.printNewRows(preview...)
	return d.askForConfirmation(ctx, "Keep a copy of each Goal in PostgreSQL until Ctrl-C?")
}
