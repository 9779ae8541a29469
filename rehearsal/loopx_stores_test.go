//go:build unix

package rehearsal

import (
	"database/sql"
	"os"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/loopx/storecheck"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/side"
)

type shortJournals struct{ side.Stores }

func (shortJournals) JournalLimit() int64 { return 10 }

func trialOf(t *testing.T, kind authority.Kind, as *system.Account) *trial {
	t.Helper()
	place, err := authority.NewPlace(fixture.Copy(t, "goal-file-v1")+"/runtime", "harbour-crane")
	if err != nil {
		t.Fatal(err)
	}
	s, err := (&loopx.Installation{}).Session(loopx.Program{}, as)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	r := &run{dir: t.TempDir(), report: &evidence.Rehearsal{}, program: loopx.Program{Release: "2.1.1"}}
	r.Stores, r.Server = shortJournals{}, &Server{}
	r.Database = func(string) (*sql.DB, error) {
		t.Fatal("a connection was opened for LoopX")
		return nil, nil
	}
	return &trial{Driver: check.Driver{Session: s}, run: r, at: goalCopy{place: place}, kind: kind, arm: string(kind)}
}

func TestJournalBeyondLoopXLimitIsNotChecked(t *testing.T) {
	copied := trialOf(t, authority.KindFile, nil)
	_, err := copied.run.runStoreCheck(checkStoreReads, copied, func(storecheck.Store) (storecheck.Result, error) {
		t.Error("the check ran")
		return storecheck.Result{}, nil
	})
	if r := copied.run.report; err != nil || len(r.Verdicts) != 0 || len(r.NotChecked) != 1 || !strings.Contains(r.NotChecked[0].Why, "longer than LoopX can read") {
		t.Errorf("%v, %+v", err, r)
	}
}

// Root runs LoopX as the project's owner, who must not get root's connection to the server.
func TestAnotherUsersLoopXGetsOnlyTheGateway(t *testing.T) {
	copied := trialOf(t, authority.KindPostgreSQL, &system.Account{UID: os.Getuid(), GID: os.Getgid()})
	_, err := copied.run.runStoreCheck(checkStoreWrites, copied, func(s storecheck.Store) (storecheck.Result, error) {
		if s.Database != nil || s.GatewayRoot == "" {
			t.Errorf("the check got %+v", s)
		}
		return storecheck.Result{}, nil
	})
	if r := copied.run.report; err != nil || len(r.Verdicts) != 1 || r.Verdicts[0].By != "gateway" || len(r.NotChecked) != 1 {
		t.Errorf("%v, %+v", err, r)
	}
}

func TestOnlyAThirdArmAssignsBlame(t *testing.T) {
	d := check.Difference{Field: "lease.owner", Want: "ana", Got: "ben"}
	differs := check.Comparison{Differences: []check.Difference{d}}
	p := readerCopies{copies: []*trial{{arm: "sqlite"}, {arm: "file"}, {arm: "postgresql"}}, pairs: []check.Pair{{Want: 0, Got: 1}, {Want: 0, Got: 2}}}
	if got := p.armAtFault([]check.Comparison{differs, differs}, 0, d); got != "sqlite" {
		t.Errorf("against both others: %q", got)
	}
	if got := p.armAtFault([]check.Comparison{differs, {}}, 0, d); got != "file" {
		t.Errorf("against one other: %q", got)
	}
	p.pairs = p.pairs[:1]
	if got := p.armAtFault([]check.Comparison{differs}, 0, d); got != "" {
		t.Errorf("with two arms: %q", got)
	}
}

func TestMessagesWithPrivateContentStayOutOfTheResult(t *testing.T) {
	r := &run{dir: "/tmp/copies", private: evidence.Private{Texts: []string{"Paint the fence"}}}
	for message, want := range map[string]string{
		"open /tmp/copies/file/x: denied":      "open COPIES/file/x: denied",
		"open /home/ana/x: denied":             "code",
		"dial postgres://db/loopx: no route":   "code",
		`cannot parse "Paint the fence" again`: "code",
	} {
		if got := r.shareableMessage(message, "code"); got != want {
			t.Errorf("%s: %s", message, got)
		}
	}
}
