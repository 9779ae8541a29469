package system

import "golang.org/x/sys/unix"

// mountID returns the id of the mount that a path is on, or 0 before Linux 5.8. It distinguishes bind mounts of
// one device, since Linux renames only within a mount.
func mountID(path string) uint64 {
	var info unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_MNT_ID, &info) != nil || info.Mask&unix.STATX_MNT_ID == 0 {
		return 0
	}
	return info.Mnt_id
}

// MountPoint reports whether something is mounted on a path. It is false before Linux 5.8. Comparing device
// numbers is not enough: a bind mount may keep them, and overlayfs gives files and folders different ones.
func MountPoint(path string) bool {
	var info unix.Statx_t
	return unix.Statx(unix.AT_FDCWD, path, 0, 0, &info) == nil && info.Attributes&info.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT != 0
}
