// Package serverformat finds out in which of LoopX's formats a PostgreSQL database keeps its Goals.
package serverformat

import (
	"context"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/stores/capability"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Read asks the database of a binding, and changes nothing. It returns "" for a store that is not in PostgreSQL.
func Read(ctx context.Context, g *side.Goal, b manifest.Binding) (format authority.Format, err error) {
	err = g.With(ctx, g.Live(b, side.AccessReadOnly), func(store side.History) (err error) {
		if reader, ok := store.(capability.FootprintReader); ok {
			format, _, _, err = reader.Footprint(ctx)
		}
		return err
	})
	return format, err
}

// Name returns a format as --store-format takes it, such as v1.
func Name(format authority.Format) string { return strings.TrimPrefix(string(format), "postgresql-") }
