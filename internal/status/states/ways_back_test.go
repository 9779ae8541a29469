package states_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
)

func TestWaysBack(t *testing.T) {
	unusable := func(kinds ...authority.Kind) states.Findings { return states.Findings{Unusable: kinds} }
	var nothing states.Findings
	for _, c := range []struct {
		name  string
		scene scene
		found states.Findings
		want  string // each command, where it ends, and what it loses
	}{
		{"never migrated", scene{selector: "absent", a: a5}, nothing, ""},
		{"killed while frozen", halfway, nothing, "abort file nothing"},
		{"killed after the publication", opened, nothing, "resume sqlite; rollback file nothing"},
		{"finished", onB, nothing, "rollback file nothing"},
		{"rolled back", again, nothing, ""},
		{"the origin is the present store", onB, states.Findings{Origin: authority.KindSQLite}, ""},
		{"the origin is out of reach", onB, states.Findings{Origin: authority.KindLegacy}, ""},
		{"the rollback has ended", again, states.Findings{Origin: authority.KindSQLite}, "cutover sqlite nothing"},
		{"LoopX cannot use the target", onB, unusable(authority.KindSQLite), "rollback file nothing"},
		{"LoopX cannot use the journal", again, unusable(authority.KindFile), "cutover sqlite nothing"},
		{"LoopX can use only the Markdown files", onB, unusable(authority.KindFile, authority.KindSQLite),
			"cutover legacy what Markdown cannot hold"},
		{"LoopX can use nothing", onB, unusable(authority.KindFile, authority.KindSQLite, authority.KindLegacy), ""},
		{"the target has lost commits", onB.with(func(s *scene) { s.b = home(idB, 3) }), nothing,
			"status sqlite; rollback file the commits since the migration"},
	} {
		var got []string
		for _, way := range c.scene.locate().WaysBack(c.found) {
			got = append(got, strings.TrimSpace(way.Do.Command+" "+string(way.Ends)+" "+way.Loses))
		}
		assert.Equal(t, c.want, strings.Join(got, "; "), c.name)
	}
}
