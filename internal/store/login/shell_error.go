package login

// ShellError says that a command's finding about the Goal's database depends on what its shell supplied: a URL, a
// variable of libpq, a password, the home folder or the user. Such a finding is no verdict on the agents.
type ShellError struct {
	// Cause is a clause that names the input first. It has no address or path.
	Cause string
	// Remedy corrects the input.
	Remedy string
	// IsURLTyped is set if the input is --postgres, which the next command must then omit.
	IsURLTyped bool
	// OnlyHookLogsIn is set if the server refuses the recorded role, and admits the hook's. The recorded one may be
	// gone for good, so there must be a way out.
	OnlyHookLogsIn bool
}

// Error returns the cause.
func (e *ShellError) Error() string { return e.Cause }
