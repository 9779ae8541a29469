package main

func (e *env) resumeCommand() *command {
	return &command{
		Name:   "resume",
		Usage:  "finish an interrupted command",
		Flags:  append(executeFlags(), detailsFlag()),
		Action: e.newMutatingAction(e.runMigrationCommand),
	}
}
