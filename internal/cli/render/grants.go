package render

import (
	"strconv"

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

// GrantChanges shows every grant that was given or withdrawn.
//
// Deprecated: no screen has this table; the JSON of grants has its facts.
func GrantChanges(changes []manifest.GrantChange) screen.Table {
	table := screen.Table{Title: "all changes", Head: []string{"change", "grant", "principal", "by", "operation", "at"}}
	for _, c := range changes {
		table.Add(strconv.Itoa(c.Seq), c.Change, c.Principal, c.By, c.OperationID, c.At.Format(human.TimeLayout))
	}
	return table
}
