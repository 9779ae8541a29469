//go:build faultinject

package crashtest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// A walk is a sequence of operator actions on one Goal, written as words. The first word is the store in which the
// Goal begins: legacy, file or sqlite. The others are actions, in which DB is db1 or db2:
//
//	write          an agent on the owner's machine adds a Todo, and takes and releases a lease
//	direct:DB      the directly connected host adopts the Goal in that database, and does the same
//	cutover:STORE  to file, sqlite or DB
//	rollback, prune, backup
//	restore:N      restore the Nth backup
//	revert:N       the same with --take backup:history
//	hand-over      hand the Goal over, and restore it on the other machine
//	take-back      hand the Goal over, and abort that
//	adopt          on the machine that gave up a server which has returned, or else on the owner's
//	adopt:DB       adopt --to
//	delete         the file of the live store is deleted
//	down:DB        the owners' machines cannot reach the database
//	deny:DB        it refuses their login
//	up:DB          it returns
//
// ACTION@N kills the action before its Nth rename or COMMIT. The operator then follows the first printed command, or
// prefers abort after ACTION@N-abort.

// WALK_SEEDS selects seeds, such as 1-50,77. WALK replays sequences instead, separated by commas. WALK_PROGRAM is the
// path of another build with fault injection, such as an earlier release.
func TestRandomWalks(t *testing.T) {
	if sequences := os.Getenv("WALK"); sequences != "" {
		for i, sequence := range strings.Split(sequences, ",") {
			t.Run(fmt.Sprint("replay_", i+1), func(t *testing.T) { replayWalk(t, sequence).finish() })
		}
		return
	}
	for span := range strings.SplitSeq(cmp.Or(os.Getenv("WALK_SEEDS"), "3-5"), ",") {
		from, to, _ := strings.Cut(span, "-")
		for seed := parseNumber(t, from); seed <= parseNumber(t, cmp.Or(to, from)); seed++ {
			t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
				t.Parallel()
				runRandomWalk(t, seed)
			})
		}
	}
}

func parseNumber(t *testing.T, text string) int {
	t.Helper()
	n, err := strconv.Atoi(text)
	clitest.Must(t, err)
	return n
}

func replayWalk(t *testing.T, sequence string) *walk {
	origin, actions, _ := strings.Cut(strings.TrimSpace(sequence), " ")
	w := newWalk(t, origin)
	w.play(actions)
	return w
}

func runRandomWalk(t *testing.T, seed int) {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	w := newWalk(t, []string{"legacy", "file", "sqlite"}[seed%3])
	for range 8 + random.IntN(8) {
		if w.live != "" && random.IntN(3) > 0 {
			w.play("write")
		}
		actions := w.possibleActions(random)
		w.play(addKill(random, actions[random.IntN(len(actions))]))
	}
	w.finish()
}

// possibleActions lists what can happen next. An action that is listed more often is more likely. Commands that must
// be refused are included, because operators type those too.
func (w *walk) possibleActions(random *rand.Rand) (actions []string) {
	add := func(weight int, possible bool, words ...string) {
		if possible {
			actions = append(actions, slices.Repeat(words, weight)...)
		}
	}
	live, hasBackup := w.live != "", len(w.backups) > 0
	backup := strconv.Itoa(1 + random.IntN(max(1, len(w.backups))))
	add(1, true, "rollback", "adopt", "prune", "cutover:sqlite")
	add(6, w.canRollBack || !live, "rollback")
	add(3, hasBackup, "restore:"+backup, "revert:"+backup)
	add(2, live, "backup")
	add(6, live && !hasBackup, "backup")
	add(2, live && w.live != "file", "cutover:file")
	add(2, live && w.live != "sqlite", "cutover:sqlite")
	add(3, live && w.servers[w.live] == nil, "cutover:db1", "cutover:db1", "cutover:db1", "cutover:db2")
	add(2, live && w.live != "legacy", "hand-over", "hand-over", "take-back")
	add(3, (w.live == "file" || w.live == "sqlite") && (hasBackup || w.canRollBack), "delete")
	for _, s := range w.usedServers() {
		add(12, (w.live == "file" || w.live == "sqlite") && s.leftBy == w.owner, "delete")
		add(1, s.answers(), "down:"+s.name)
		add(4, w.live == s.name, "down:"+s.name, "down:"+s.name, "deny:"+s.name)
		add(2, !s.answers(), "up:"+s.name)
		add(14, !s.answers() && s.givenUpBy != nil, "up:"+s.name)
		add(10, live && w.live != "legacy" && s.givenUpBy == w.owner, "hand-over")
		add(4, live && hasBackup && w.previous == s.name, "revert:"+backup)
		add(4, w.store == s.name || s.givenUpBy != nil, "direct:"+s.name)
		add(10, s.hasReturned(), "adopt", "adopt:"+s.name)
		add(1, s.answers() && w.store != s.name, "adopt:"+s.name)
	}
	return actions
}

// killPoints is about how many renames and COMMITs each action has.
var killPoints = map[string]int{"cutover": 16, "rollback": 12, "prune": 2, "backup": 1, "restore": 14, "revert": 14,
	"hand-over": 26, "take-back": 14, "adopt": 8}

// addKill marks one command in seven to be killed. About one in eight is, since some are refused or end before that point.
func addKill(random *rand.Rand, action string) string {
	verb, _, _ := strings.Cut(action, ":")
	if killPoints[verb] == 0 || random.IntN(7) > 0 {
		return action
	}
	return fmt.Sprint(action, "@", 1+random.IntN(killPoints[verb]), []string{"", "-abort"}[random.IntN(2)])
}
