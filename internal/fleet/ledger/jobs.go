package ledger

import (
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"
)

// ControlQueue is the queue of the server's own jobs.
const ControlQueue = "control"

// JobTimeout is how long an agent may work on one request. It has to outlast the copy of the largest Goal.
const JobTimeout = 2 * time.Hour

// JobBackoff is River's retry policy, limited to ten minutes between attempts.
type JobBackoff struct{ river.DefaultClientRetryPolicy }

// NextRetry is when a failed job runs again.
func (b *JobBackoff) NextRetry(job *rivertype.JobRow) time.Time {
	return time.Now().Add(min(time.Until(b.DefaultClientRetryPolicy.NextRetry(job)), 10*time.Minute))
}
