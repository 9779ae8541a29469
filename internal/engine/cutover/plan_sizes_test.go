package cutover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/store/footprint"
)

func TestPreviewsCompareTheQuarantinesCopyWithStatementTimeout(t *testing.T) {
	for timeout, warns := range map[time.Duration]bool{0: false, 2 * time.Second: true, 2 * time.Minute: false} {
		s := serverSizes{history: &footprint.History{}, stored: 370e6, statementTimeout: timeout}
		for _, notes := range [][]Note{s.describeRollback(), s.describeArrival(true)} {
			assert.Equal(t, warns, strings.Contains(fmt.Sprint(notes), "statement_timeout"), "%s: %v", timeout, notes)
		}
	}
}
