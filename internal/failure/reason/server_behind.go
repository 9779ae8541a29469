package reason

// FindCopyWithLostCommits is the prerequisite of the restore that catches a server up.
const FindCopyWithLostCommits = "find a backup or a following copy that has the missing commits"
