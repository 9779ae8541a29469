package storeops

import (
	"context"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ReadServerFormat asks the database of a binding, and changes nothing. It returns "" for a store that is not in PostgreSQL.
func ReadServerFormat(ctx context.Context, g *Goal, b manifest.Binding) (format authority.Format, err error) {
	err = g.With(ctx, g.Live(b, driver.AccessReadOnly), func(store authority.History) (err error) {
		if reader, ok := store.(driver.FootprintReader); ok {
			format, _, _, err = reader.Footprint(ctx)
		}
		return err
	})
	return format, err
}

// FormatName returns a format as --store-format takes it, such as v1.
func FormatName(format authority.Format) string {
	return strings.TrimPrefix(string(format), "postgresql-")
}
