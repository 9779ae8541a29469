package reason

// FindCopyWithLostCommits is the prerequisite of the restore that catches a server up.
const FindCopyWithLostCommits = "find a backup or a following copy that has the missing commits"

// IdentityRotated is the hold for a database whose identity is not the one that this host knows.
const IdentityRotated = "identity_rotated"

// LosesSinceBackup is what a restore loses if it gives up a store.
const LosesSinceBackup = "the commits that the backup lacks"
