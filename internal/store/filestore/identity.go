package filestore

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// identityLength is `file:` and 32 digits, without a newline.
const identityLength = 37

// readIdentity reads the identity file. A missing file is ClassMissing.
func readIdentity(path string) (authority.Identity, error) {
	file, err := system.Open(path)
	if os.IsNotExist(err) {
		return "", authority.Missing()
	}
	if err != nil {
		return "", unreadableError(err)
	}
	text, err := io.ReadAll(io.LimitReader(file, identityLength+1))
	if err = errors.Join(err, file.Close()); err != nil {
		return "", unreadableError(err)
	}
	identity := authority.Identity(text)
	if !identity.Valid(authority.KindFile) {
		return "", violation("store identity does not match file:<32 lowercase hex>").Field("store-identity")
	}
	return identity, nil
}

func missingIdentityError(reason authority.Reason) *refusal {
	return authority.Refuse(authority.ClassUnavailable, reason, "existing store identity is missing")
}

// Identity returns the store identity of the journal's folder. If there is none, it fails with ClassUnavailable,
// even in cases where LoopX would create one.
func (s *Store) Identity(ctx context.Context) (authority.Identity, error) {
	if err := ctx.Err(); err != nil {
		return "", s.wrapError("identity", err)
	}
	identity, err := readIdentity(s.identityPath)
	if err == nil {
		return identity, nil
	}
	var r *refusal
	switch {
	case isMissing(err):
		err = missingIdentityError(authority.ReasonIdentityUnavailable)
	case errors.As(err, &r) && r.Made.Class == authority.ClassFailed:
		r.Made.Reason = authority.ReasonIdentityInvalid
	case errors.As(err, &r):
		r.Made.Reason = authority.ReasonIdentityUnavailable
	}
	return "", s.wrapError("identity", err)
}

// classifyLockError converts a failure to take the journal's lock to a store error.
func classifyLockError(err error) error {
	if _, is := errors.AsType[*lockfile.BusyError](err); is {
		return failedError(authority.ReasonLockTimeout, "Effect runtime mutation lock timed out").Because(err)
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return failedError(authority.ReasonWriteUnavailable, "the journal's lock could not be taken").Because(err)
}
