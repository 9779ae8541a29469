package registry

// The cause and the remedy for a Goal in Markdown files whose entry does not say where they are.
const (
	NoStateFile       = "its entry in the registry lacks state_file, or the repo that this path is relative to"
	NoStateFileRemedy = "complete that entry; the usual state_file is .codex/goals/GOAL/ACTIVE_GOAL_STATE.md"
)
