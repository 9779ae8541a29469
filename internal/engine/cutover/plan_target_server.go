package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// checkTargetServerTakesCopy refuses a database that would refuse the import, which may come after the freeze: one
// that was copied from another, or in which this role is no operator. Other checks report the other errors.
func (pl planner) checkTargetServerTakesCopy(ctx context.Context, target manifest.Binding) error {
	if target.Tenant == "" {
		return nil
	}
	err := storeops.AwaitTransactions(ctx, pl.f.Goal().Endpoint(&manifest.Manifest{Source: target}, storeops.Source))
	switch _, reason := authority.ReasonOf(err); {
	case reason == "database_copy":
		return failure.Refuse(failure.KindConflict, string(reason),
			"the target database was made from a dump or a template, and still has the original's identity")
	case diagnosis.Of(err).Condition == diagnosis.Login:
		return &failure.Refusal{
			Kind:     failure.KindRefused,
			Reason:   string(reason),
			Err:      err,
			Sentence: diagnosis.Describe(err),
		}
	}
	return nil
}

// explainTargetWithoutIdentity keeps a target with empty tables, as a dump of the schema leaves it, from being reported
// as a damaged store. It returns any other error unchanged.
func explainTargetWithoutIdentity(err error) error {
	found, is := errors.AsType[*authority.Error](err)
	if !is || found.Reason != "store_identity_invalid" || found.Field != "authority_store_metadata" {
		return err
	}
	return failure.Refuse(failure.KindRefused, "loopx_migrate_not_installed",
		"the target database has LoopX's tables, but their metadata is missing or of an unknown version")
}
