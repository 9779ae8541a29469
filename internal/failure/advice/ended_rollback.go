package advice

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
)

// EndedRollbackError is the cause of a refusal to roll back a migration whose rollback another command has ended.
type EndedRollbackError struct {
	Destination authority.Kind // where that rollback would have led
	cause       string
}

// Error says why the rollback has ended.
func (e *EndedRollbackError) Error() string { return e.cause }

// RefuseEndedRollback refuses a rollback to destination that has ended. It has a remedy only if no cutover to that
// store can be printed.
func RefuseEndedRollback(cause string, destination authority.Kind) error {
	refusal := failure.Refuse(failure.KindRefused, "wrong_phase", "%s", cause)
	refusal.Err = &EndedRollbackError{Destination: destination, cause: cause}
	if !storename.SufficesAsTarget(destination) {
		refusal.Remedy = "`cutover` can still move the Goal to another store, with every commit"
	}
	return refusal
}
