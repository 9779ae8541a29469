package pgstore

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

// newV1DB is a database that LoopX's next release made, or upgraded, with this tool installed beside it
// and what stood there adopted.
func newV1DB(t testing.TB, name string) *testDB {
	t.Helper()
	db := pgtest.New(t)
	loadDump(t, db, name)
	b := newTestDBOn(t, db)
	adopt(t, b.Database, pgtest.Admin, fixtureTenant, fixtureGoal)
	return b
}

func (b *testDB) small(t testing.TB) *Store {
	t.Helper()
	return openStore(t, Options{Server: Server{DSN: b.DSN(b.operator)}, Tenant: fixtureTenant, GoalID: fixtureGoal, Mode: ReadWrite})
}

// Databases in LoopX's next format, made new and upgraded, give LoopX's answers, read as they are and
// as an audit proved them.
func TestAnswersOfLoopXInV1_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, name := range []string{"postgresql-v1-fresh", "postgresql-v1-upgraded"} {
		t.Run(name, func(t *testing.T) {
			s, want := newV1DB(t, name).small(t), fixture.Expected(t, name)
			storetest.Answers(t, s, want)
			view, err := s.View(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			defer view.Close()
			storetest.Answers(t, view, want)
			lineage := view.Lineage()
			if lineage.Format != FormatV1 || lineage.Transactions != 72 {
				t.Errorf("%s with %d transactions", lineage.Format, lineage.Transactions)
			}
			for _, from := range []authority.Cursor{1, 12, 13, 64, 65, 70, 72} {
				anchored(t, s, from)
			}
		})
	}
}

// anchored audits on from a row that an audit showed, which comes to the same end.
func anchored(t *testing.T, s *Store, from authority.Cursor) {
	t.Helper()
	whole := requireAudit(t, s)
	marks := map[authority.Cursor]authority.Bookmark{}
	page, err := s.Scan(t.Context(), from-1, 1)
	if err != nil {
		t.Fatal(err)
	}
	row := page.Transactions[0]
	marks[from] = authority.Bookmark{Cursor: from, Revision: row.Revision, StateDigest: authority.DigestOf(row.Projection)}
	mark := marks[from]
	lineage, err := s.Audit(t.Context(), &mark, nil)
	if err != nil || lineage.End.StateDigest != whole.End.StateDigest || !strings.HasPrefix(whole.End.Position, strings.Split(lineage.End.Position, " ")[0]) {
		t.Errorf("from cursor %s: %v, %v", from, lineage.End, err)
	}
}

// damaged are LoopX's answers after something was changed by hand.
type damaged struct {
	Name   string `json:"name"`
	SQL    string `json:"sql"`
	Load   fixture.Answer
	Scans  []fixture.ScanAnswer
	Commit fixture.Answer
}

// Where LoopX notices that a row of v1 was changed, so do we, and an audit notices the rest.
func TestDamagedV1_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	cases := fixture.Decode[struct{ Damaged []damaged }](t, "postgresql-v1-fresh", "damaged.json").Damaged
	if len(cases) < 10 {
		t.Fatal("no cases")
	}
	from := newTestDBWithRoles(t, pgtest.New(t))
	t.Run("made", func(t *testing.T) { // its connections end with it: what is copied must not be in use
		loadDump(t, from.Database, "postgresql-v1-fresh")
		from.install(t, testIdentity)
		adopt(t, from.Database, pgtest.Admin, fixtureTenant, fixtureGoal)
	})
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			copied, drop := from.Copy(t)
			defer drop()
			b := &testDB{Database: copied, operator: from.operator}
			if c.SQL != "" {
				b.Exec(t, c.SQL)
			}
			s := b.small(t)
			for _, asked := range c.Scans {
				page, err := s.Scan(t.Context(), authority.Cursor(number(t, asked.After)), asked.Limit)
				if got := verdict(err); got != asked.Page.Status || err == nil && page.HasMore != asked.Page.HasMore {
					t.Errorf("scan after %q: %s %v, LoopX says %s", asked.After, got, err, asked.Page.Status)
				}
			}
			if _, err := s.Audit(t.Context(), nil, nil); (err == nil) != (c.SQL == "") {
				t.Errorf("the audit says %v", err)
			}
			head, err := s.Load(t.Context())
			if err != nil || head.Cursor.String() != c.Load.Cursor {
				t.Errorf("load: %v, %v", head.Cursor, err)
			}
			applied, err := s.Commit(t.Context(), newCommitRequest(authority.Applied{Revision: head.Revision}, "after"))
			if c.Name == "head edited" { // LoopX acknowledges a delta that never replays
				requireReason(t, "commit", err, authority.ClassFailed, authority.ReasonProtocolViolation)
			} else if err != nil || applied.Cursor.String() != c.Commit.Cursor {
				t.Errorf("commits go on above damage: %v, %v", applied, err)
			}
		})
	}
}

func number(t *testing.T, text string) (n int64) {
	t.Helper()
	if text == "" {
		return 0
	}
	if _, err := fmt.Sscan(text, &n); err != nil {
		t.Fatal(err)
	}
	return n
}

func verdict(err error) string {
	if err == nil {
		return "page"
	}
	class, _ := authority.ReasonOf(err)
	return strings.ToLower(string(class))
}

// An import into a database of the next format writes the rows that LoopX wrote for the same history.
func TestImportIntoV1WritesLoopXsRows(t *testing.T) {
	theirs := newV1DB(t, "postgresql-v1-fresh")
	db := pgtest.New(t)
	loadDump(t, db, "postgresql-v1-fresh")
	db.Exec(t, "DELETE FROM loopx_control_plane.authority_heads")
	ours := newTestDBOn(t, db)
	o := CandidateOptions{Server: Server{DSN: ours.DSN(ours.operator)}, Tenant: fixtureTenant, GoalID: fixtureGoal, CandidateID: "loopx-migrate:m1", BatchRows: 7}
	c := createCandidate(t, o)
	_, err := theirs.small(t).Audit(t.Context(), nil, func(row authority.Row) error {
		if row.Cursor == 30 { // a run that died is continued
			if err := c.Seal(t.Context()); err != nil {
				return err
			}
			var err error
			if err = c.Close(); err == nil {
				c, err = OpenCandidate(t.Context(), o)
			}
			if err != nil {
				return err
			}
		}
		return c.Append(t.Context(), row)
	})
	if err == nil {
		err = c.Seal(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	s := ours.small(t)
	if err := s.ReleaseCandidate(t.Context(), o.CandidateID, lastApplied(requireAudit(t, s))); err != nil {
		t.Fatal(err)
	}
	for _, table := range []string{"heads", "commits", "checkpoints", "events", "receipts"} {
		const text = `SELECT string_agg((to_jsonb(t) - 'committed_at' - 'created_at' - 'updated_at')::text, E'\n' ORDER BY t.cursor, to_jsonb(t)::text)
			FROM loopx_control_plane.authority_@ AS t WHERE tenant_id = 'tenant-a'`
		query := strings.ReplaceAll(text, "@", table)
		if got, want := ours.Text(t, query), theirs.Text(t, query); got != want {
			t.Errorf("authority_%s differs from what LoopX wrote", table)
		}
	}
}

// LoopX upgrades the database under a Goal that this tool put there, and nobody runs pg install again:
// writes go on and are sealed, and the Goal can be fenced, set aside and brought back.
func TestLoopXUpgradesUnderAGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	on := commitHistory(t, s, 70)
	b.Exec(t, fixture.UpgradePostgreSQL, "GRANT SELECT, INSERT ON loopx_control_plane.authority_checkpoints TO "+b.operator)
	for n := range 70 {
		on = commit(t, s, on, fmt.Sprintf("after-%d", n))
	}
	before := requireAudit(t, s)
	if before.Format != FormatV1 || before.Transactions != 140 || len(before.Findings) != 0 {
		t.Fatalf("%s, %d rows, %v", before.Format, before.Transactions, before.Findings)
	}
	if err := s.EngageFence(t.Context(), "fence-1", on); err != nil {
		t.Fatal(err)
	}
	kept := setAside(t, s, "fence-1")
	if _, err := s.BringBack(t.Context(), kept); err != nil {
		t.Fatal(err)
	}
	if after := requireAudit(t, s); after.Logical != before.Logical || after.End.Position != before.End.Position {
		t.Errorf("it came back as %v, and was %v", after.End, before.End)
	}
	b.install(t, testIdentity)
	found, err := Doctor(t.Context(), Server{DSN: b.DSN(pgtest.Admin)}, DoctorOptions{Runtime: b.runtime})
	if err != nil || !found.OK() {
		t.Errorf("the doctor: %+v, %v", found, err)
	}
}
