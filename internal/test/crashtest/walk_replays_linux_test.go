//go:build faultinject

package crashtest

import (
	"testing"
)

// Each of these sequences once broke a property of the walk.
func TestReplayedWalks(t *testing.T) {
	t.Parallel()
	for name, sequence := range map[string]string{
		"the old machine closes a server that returns after a hand-over":        "file cutover:db1 down:db1 rollback hand-over up:db1 adopt",
		"a second outage does not bring back abandoned work in silence":         "file cutover:db1 write down:db1 rollback write write up:db1 adopt:db1 down:db1 rollback",
		"a Goal is handed back after it returned to an earlier backup":          "sqlite backup write hand-over revert:1 hand-over",
		"the new owner enters the server that a hand-over fenced":               "file cutover:db1 hand-over cutover:db1",
		"the new owner enters the server that the old one rolled back from":     "file cutover:db1 rollback hand-over cutover:db1",
		"the owner enters a server that was down when the Goal was handed back": "file cutover:db1 hand-over down:db1 hand-over up:db1 cutover:db1",
		"a restore after leaving a server raises no alarm":                      "file cutover:db1 backup write rollback revert:1 write cutover:db1",
		"a backup from before a second migration replaces a lost store":         "legacy cutover:sqlite backup rollback cutover:sqlite prune delete restore:1",
		"a restore over Markdown files skips their lease epochs":                "legacy cutover:sqlite backup rollback write revert:1",
		"status names restore for a deleted store":                              "sqlite backup cutover:file rollback delete rollback",
		"a migration skips the lease epochs of a deleted journal":               "legacy cutover:file write write delete rollback cutover:sqlite",
		"ownership of a server goes back and forth":                             "file cutover:db1 hand-over cutover:db1 hand-over cutover:db1 hand-over",
		"a killed restore is finished although a server has returned":           "file cutover:db1 down:db1 rollback backup write up:db1 revert:1@13",
		"ownership is taken after a migration to another database":              "file cutover:db2 hand-over cutover:db1 rollback cutover:db2",
		"a Goal is handed back while the server that was given up is open":      "file cutover:db1 hand-over cutover:db1 down:db1 rollback up:db1 hand-over",
		"a rollback finds its source after an aborted move to another database": "file cutover:db1 cutover:sqlite cutover:db2@7-abort rollback",
		"a deleted store is not rolled back to an unreachable server":           "file cutover:db1 cutover:sqlite down:db1 delete rollback",
		"a Goal is handed back while its former server refuses the login":       "file cutover:db1 hand-over deny:db1 hand-over",
		"an older backup leads to the server's retired rows":                    "file cutover:db1 write backup write cutover:sqlite delete restore:1",
		"an older backup leads to the server's quarantine":                      "sqlite cutover:db1 write backup write rollback delete restore:1",
		"a former server replaces a deleted journal":                            "file cutover:db1 write rollback write delete rollback",
		"a former server replaces a deleted store after prune":                  "file cutover:db1 write cutover:sqlite cutover:file prune delete rollback",
		"a former server's rows are found behind an aborted return":             "file cutover:db1 write cutover:sqlite cutover:db1@8-abort delete rollback",
		"a former server is named after an aborted move to another database":    "sqlite cutover:db1 write rollback cutover:db2@7-abort delete rollback",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			replayWalk(t, sequence)
		})
	}
}
