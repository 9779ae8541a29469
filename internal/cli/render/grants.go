package render

import (
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Grants shows who may run the commands that change a Goal.
func Grants(owner string, holders []manifest.GrantChange) screen.Table {
	table := screen.Pairs("", "Owner", manifest.DescribePrincipal(owner)+", who owns the runtime root")
	for _, h := range holders {
		by := manifest.DescribePrincipal(h.By) + ", " + h.At.Format(human.TimeLayout)
		table.Add("Granted", manifest.DescribePrincipal(h.Principal)+", by "+by)
	}
	return table
}
