package hold_test

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
)

// Only a long history needs a qualification. One that is named has to be of the new store on this machine, whatever the history.
func TestQualifications(t *testing.T) {
	fits := hold.Qualified{Kind: authority.KindSQLite, Here: true, Measured: true}
	but := func(spoil func(*hold.Qualified)) *hold.Qualified {
		q := fits
		spoil(&q)
		return &q
	}
	for _, c := range []struct {
		cursor       authority.Cursor
		named        *hold.Qualified
		code, record string
	}{
		{9_999, nil, "", ""},
		{10_000, nil, "qualification_missing", "sqlite"},
		{10_000, &fits, "", ""},
		{1, but(func(q *hold.Qualified) { q.Kind = authority.KindFile }), "qualification_unsuitable", "another_store"},
		{1, but(func(q *hold.Qualified) { q.Here = false }), "qualification_unsuitable", "another_machine"},
		{1, but(func(q *hold.Qualified) { q.Exceeded = true }), "qualification_unsuitable", "budget_exceeded"},
		{1, but(func(q *hold.Qualified) { q.Measured = false }), "qualification_unsuitable", "nothing_measured"},
	} {
		promotion := hold.Promotion{To: authority.KindSQLite, Cursor: c.cursor}
		holds, err := hold.Prerequisites{Qualified: c.named}.Holds(promotion, nil)
		var found hold.Hold
		if len(holds) > 0 {
			found = holds[0]
		}
		if err != nil || len(holds) > 1 || found.Code != c.code || found.Record != c.record || found.Acceptable != (c.code != "") || (found.Detail == "") != (c.code == "") {
			t.Errorf("cursor %s, %+v: %+v, %v", c.cursor, c.named, holds, err)
		}
	}
}
