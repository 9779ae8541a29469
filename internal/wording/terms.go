package wording

import (
	"strings"
)

// terms maps phrases of released plans to today's terms. The phrases enter digests, so they never change.
var terms = strings.NewReplacer(
	"on the way back", "during a rollback",
	"the way back", "a rollback",
	"nobody leads the goal", "no host owns the Goal",
	"leads the goal", "owns the Goal",
	"the goal is led by", "the Goal is owned by",
	"the host that leads it", "the host that owns it",
	"take the lead from it: this needs the owner of the tables, and no step may be open there",
	"take ownership from it, which requires connecting as the owner of the tables",
	"revisions that agents hold conflict once", "each agent's next write may report a conflict once",
	"selector and record name the database by its present identity", "write the new identity to the selector and the manifest",
	" use the goal there, too: their agents are refused from then on", ": agents on these other hosts lose access to the Goal",
	"restore the selector: absent", "remove the frozen selector",
	"restore the selector: the selection that stood there", "restore the previous selector",
	"set the candidate aside in quarantine (it is kept)", "move the unfinished copy to quarantine",
	"mutating command on this goal", "changing command on this Goal",
	" bytes, for good", " bytes, permanently",
)

// Plain renders an effect or a hold's detail for the screen.
func Plain(stored string) string { return terms.Replace(stored) }
