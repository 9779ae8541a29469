package main

import (
	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
)

func storeFormatFlag() cli.Flag {
	return &cli.StringFlag{
		Name:  "store-format",
		Usage: "`FORMAT` of new tables: v1 stores what each commit changes; v0, the default, stores every state whole",
	}
}

func parseStoreFormat(c *cli.Context) (authority.Format, error) {
	switch name := c.String("store-format"); {
	case !c.IsSet("store-format"):
		return "", nil
	case name == "v0":
		return pgstore.FormatV0, nil
	case name == "v1":
		return pgstore.FormatV1, nil
	default:
		return "", usageError("flag_value", "--store-format must be v0 or v1, not %q", name)
	}
}

// describeStoreFormat returns the preview's row about the format. It is empty if a database that has an identity
// just keeps its tables.
func describeStoreFormat(o pgstore.InstallOptions) string {
	const whoNeedsV0 = "Whoever runs LoopX's own PostgreSQL class, up to 2.1.1, needs v0; later releases are untried"
	switch {
	case o.Format == pgstore.FormatV1:
		return "v1, which stores what each commit changes. The hook and exec work with it. " + whoNeedsV0
	case o.Identity == "":
		return "v0, which stores the whole state with every commit; --store-format v1 needs far less room. " +
			whoNeedsV0
	case o.Format == pgstore.FormatV0:
		return "v0, which stores the whole state with every commit"
	}
	return ""
}

// adviseKeepingFormat leads from a refused format to the one that the database has.
func adviseKeepingFormat(o pgstore.InstallOptions, err error) (*output.Answer, error) {
	const need = "decide to keep this database's format; the other one needs new tables (docs/postgresql.md)"
	o.Format = ""
	o.Identity = ""
	a := &output.Answer{}
	a.SetNext(output.NextStep{Argv: output.InstallArguments(o), Need: need})
	return a, failure.AsRefusal(err).WithRemedy(need)
}
