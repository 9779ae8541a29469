package soak

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// Check is the result of comparing the store with the operations that the ledger records as acknowledged.
type Check struct {
	Transactions uint64           `json:"transactions"`
	Digest       authority.Digest `json:"logical_digest"`
	Found        int              `json:"acknowledged_found"` // operations found exactly once, with their receipt
	Lost         []string         `json:"lost,omitempty"`     // ids of acknowledged operations without their receipt
	Doubled      []string         `json:"doubled,omitempty"`  // ids of operations that are there more than once
	Defect       string           `json:"defect,omitempty"`   // the error, if the store's history failed verification
}

// Err returns nil if the store is intact and has every acknowledged operation exactly once.
func (c Check) Err() error {
	if len(c.Lost)+len(c.Doubled) == 0 && c.Defect == "" {
		return nil
	}
	return fmt.Errorf("%d acknowledged operations are lost, %d are there more than once; the audit says: %q", len(c.Lost), len(c.Doubled), c.Defect)
}

// auditStore verifies the whole history and looks for the receipt of every acknowledged operation. An error means
// that the store could not be read; defects in its content are reported in the Check.
func auditStore(ctx context.Context, stores driver.Drivers,
	ref driver.Ref, receipts map[string]string) (c Check, err error) {
	ref.Access = driver.AccessLive
	store, err := stores.Open(ctx, ref)
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	times, proved := map[string]int{}, map[string]bool{}
	lineage, err := store.Audit(ctx, nil, func(row authority.Row) error {
		times[row.OperationID]++
		proved[row.OperationID] = hasReceiptOnce(row.Receipts, receipts[row.OperationID])
		return nil
	})
	if class, _ := authority.ReasonOf(err); class == authority.ClassFailed || class == authority.ClassMissing {
		c.Defect, err = err.Error(), nil
	}
	if err != nil {
		return c, err
	}
	c.Transactions, c.Digest = lineage.Transactions, lineage.Logical
	for _, id := range slices.Sorted(maps.Keys(receipts)) {
		switch {
		case times[id] > 1:
			c.Doubled = append(c.Doubled, id)
		case proved[id]:
			c.Found++
		default:
			c.Lost = append(c.Lost, id)
		}
	}
	return c, nil
}

// hasReceiptOnce reports whether exactly one receipt in the list has the digest.
func hasReceiptOnce(list authority.Canonical, digest string) bool {
	n := 0
	for receipt := range canonical.Elements(list) {
		if authority.DigestOf(receipt).String() == digest {
			n++
		}
	}
	return n == 1
}

// maxStoreCopies limits how many failed events save a copy of the store, because one lost commit fails every later
// event too.
const maxStoreCopies = 3

// failureFormat is the format of found.json. No program reads that file.
var failureFormat = versioned.Format{Schema: "loopx_migrate_soak_failure_v1"}

// saveFailureEvidence writes the error and the check of a failed event to a new folder, with a copy of the store's
// files, and returns the folder's name.
func (r *Runner) saveFailureEvidence(o Occurrence, c Check, cause error) (string, error) {
	name := fmt.Sprintf("failed-day-%d-%s", o.Day, o.Name)
	dir := filepath.Join(r.Dir, name)
	found := map[string]any{"schema_version": failureFormat.Schema, "event": o.Name, "day": o.Day, "error": cause.Error(), "check": c}
	if err := failureFormat.Write(filepath.Join(dir, "found.json"), found); err != nil {
		return "", err
	}
	if r.Plan.Server != "" || r.account.countFailures() >= maxStoreCopies {
		return name, nil
	}
	from := storeFolder(r.Dir, r.account.storeSuffix)
	files, err := os.ReadDir(from)
	if errors.Is(err, fs.ErrNotExist) {
		return name, nil // the store is gone, so there is nothing to copy
	}
	for _, file := range files {
		if file.Type().IsRegular() {
			err = errors.Join(err, atomicfile.Copy(filepath.Join(from, file.Name()), filepath.Join(dir, file.Name())))
		}
	}
	return name, err
}
