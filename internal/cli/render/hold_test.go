package render

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
)

func TestEachRemedyFollowsItsHoldUnlessThatIsAccepted(t *testing.T) {
	holds := []hold.Hold{
		{Code: "lease_expired_still_active", Acceptable: true},
		{Code: "database_open"},
		{Code: "byte_order_mark", Accepted: true},
	}
	for _, details := range []bool{false, true} {
		text := fmt.Sprint(Holds(holds, details).Rows)
		assert.Regexp(t, `lease_expired_still_active.*its agent stopped\..*database_open.*Stop that process\..*byte_order_mark`, text)
		assert.NotContains(t, text, "Save as UTF-8")
	}
}
