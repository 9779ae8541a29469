package cutover

import (
	"errors"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// explainFullDisk turns an error from a full disk into a refusal that names the space needed. The original
// error may say that the store does not know whether its last commit succeeded, and the refusal omits that.
// The doubt is harmless here: a run commits only to copies, and verifies a copy before it is used.
func (r *run) explainFullDisk(err error) error {
	_, worded := errors.AsType[*failure.Refusal](err)
	hasManifest := r != nil && r.m != nil
	if worded || !hasManifest || !system.DiskFull(err) {
		return err
	}
	size := r.estimateLocalBytes()
	sentence := "the disk is full"
	remedy := ""
	space, unknown := storeops.CheckDiskSpace(storeops.NearestExistingDir(r.f.Folder.Dir()), storeops.SpaceForMigration(size))
	switch {
	case unknown != nil, size == 0 && r.m.Source.Tenant != "" && !space.Short():
	case space.Short():
		sentence += ": " + space.String()
	default:
		sentence = "a disk was full, or a quota or the inodes ran out"
		remedy = "check the quota, the inodes and the disk for temporary files, since the runtime root's disk has room now"
	}
	return &failure.Refusal{
		Kind:     failure.KindUnreachable,
		Reason:   "no_space",
		Sentence: sentence,
		Remedy:   remedy,
		Err:      diskError{err},
	}
}

// estimateLocalBytes returns the size of the Goal in a store on this disk, or zero if that is unknown. Its size in a
// server says nothing about that.
func (r *run) estimateLocalBytes() (size int64) {
	for _, store := range []manifest.Binding{r.m.Source, r.m.Target} {
		if store.Tenant == "" {
			size = max(size, store.Bytes)
		}
	}
	switch {
	case r.sizes != nil:
		return max(size, r.sizes.LocalBytes())
	case r.oldVerified != nil && r.m.Source.Tenant == "" && r.m.Target.Tenant == "":
		return max(size, r.oldVerified.Bytes)
	}
	return size
}

// diskError wraps an error from a full disk and hides its text, which may wrongly advise checking
// whether a commit happened.
type diskError struct{ cause error }

func (e diskError) Error() string { return "no space left on device" }

func (e diskError) Is(target error) bool { return errors.Is(e.cause, target) }
