package reason

// FindCopyWithLostCommits is the prerequisite of the restore that catches a server up.
const FindCopyWithLostCommits = "find a backup or a local copy that has the missing commits"

// IdentityRotated is the hold for a database whose identity is not the one that this host knows.
const IdentityRotated = "identity_rotated"

// LosesSinceBackup is what a restore loses if it gives up a store.
const LosesSinceBackup = "the commits that the backup lacks"

// AnyBackup stands in a printed restore for a file that this host does not know.
const AnyBackup = "BACKUP"

// ChooseFileWithLostCommits returns the argument and the prerequisite of the restore that catches a server up.
// localCopy is empty if this host has none.
func ChooseFileWithLostCommits(localCopy string) (file, need string) {
	if localCopy == "" {
		return AnyBackup, FindCopyWithLostCommits
	}
	return localCopy, "stop any agents on other hosts, since the local copy cannot be merged with new commits"
}

// CommitsUnseen is the hold for commits that a restore has found in a folder, and that may not be the Goal's.
const CommitsUnseen = "commits_unseen"
