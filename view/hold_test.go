package view

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/hold"
)

func TestEachRemedyIsInTheRowOfItsHold(t *testing.T) {
	holds := []hold.Hold{{Code: "lease_expired_still_active", Acceptable: true}, {Code: "database_open"}, {Code: "text_over_500", Accepted: true}}
	for _, details := range []bool{false, true} {
		rows := Holds(holds, details).Rows
		for i, remedy := range []string{"Make sure that its agent stopped.", "Stop that process.", "Shorten the text."} {
			if row := strings.Join(rows[i].Cells, " "); strings.Contains(row, remedy) == holds[i].Accepted {
				t.Errorf("remedy %q, row %q", remedy, row)
			}
		}
	}
}
